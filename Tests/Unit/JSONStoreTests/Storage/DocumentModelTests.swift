import Bytes
import JSONStore
import Store
import Testing

@Suite struct DocumentModelTests {
    /// A value by its indexes in the model, and by its location in the document.
    private struct Match: Hashable {
        var indexes: ArraySlice<Int> = []
        var location: [Int] = []
    }

    private func pick(in root: JSONNode, _ model: ModelValue, _ random: inout SeededGenerator)
        -> Match
    {
        var (match, node) = (Match(), root)
        while !node.isEmpty, random.below(3) > 0 {
            let children = model[match.indexes].children
            #expect(node.count == children.count)
            let index = random.index(below: children.count)
            let name = children[index].name
            let member = node.member(name.span)
            if let member {
                #expect(Array(node.children(from: member.position)).count == children.count - index)
            }
            match.indexes.append(index)
            match.location.append(member?.position ?? index)
            node = member?.value ?? node.element(at: index)!
        }
        return match
    }

    /// Changes the model, and returns the same edit for documents.
    private func edit(_ match: Match, _ model: inout ModelValue, _ random: inout SeededGenerator)
        -> (JSONDocument) -> Void
    {
        let (indexes, location) = (match.indexes, match.location)
        let value = random.modelValue(depth: 2)
        switch (model[indexes], indexes.isEmpty ? 2 : random.below(8)) {
        case (_, 0):
            model[indexes.dropLast()].children.remove(at: indexes.last!)
            return { $0.remove(at: location.span) }
        case (.container(isObject: true, let members), 2...):
            let known = random.below(4) == 0 ? members.randomElement(using: &random) : nil
            let name = known?.name ?? random.modelBytes()
            if let index = members.firstIndex(where: { $0.name == name }) {
                model[indexes + [index]] = value
            } else {
                model[indexes].children.append(.init(name: name, value: value))
            }
            return { document in
                value.withNode { document.setMember(name.span, to: $0, at: location.span) }
            }
        case (.container(isObject: false, let elements), 2...):
            let start = random.index(below: elements.count + 1)
            let range = start..<start + random.index(below: elements.count - start + 1)
            let added = ModelValue.array(value.children.map(\.value))
            model[indexes].children.replaceSubrange(range, with: added.children)
            return { document in
                added.withNode {
                    document.splice(at: location.span, removing: range, inserting: $0)
                }
            }
        case (.string(let bytes), 2...):
            let suffix = random.modelBytes()
            model[indexes] = .string(bytes + suffix)
            return { $0.append(suffix.span, toStringAt: location.span) }
        default:
            model[indexes] = value
            return { document in value.withNode { document.replace(at: location.span, with: $0) } }
        }
    }

    @Test(arguments: 0..<UInt64(6))
    func `random edits agree with a model, on replicas with different histories`(seed: UInt64)
        throws
    {
        var random = SeededGenerator(seed: seed)
        var model = ModelValue.container(isObject: seed.isMultiple(of: 2), [])
        let (plain, disturbed) = (DocumentReplica(model), DocumentReplica(model))
        for _ in 0..<50 {
            let matches = Set((0..<8).map { _ in pick(in: plain.document.root, model, &random) })
            let edits = matches.sorted { $1.location.lexicographicallyPrecedes($0.location) }
                .map { edit($0, &model, &random) }
            let apply = { (replica: DocumentReplica) in for edit in edits { edit(replica.document) }
            }
            let rollBack = {
                disturbed.keyspace.beginSpeculation()
                apply(disturbed)
                disturbed.keyspace.endSpeculation()
            }
            switch random.below(5) {
            case 0: rollBack()
            case 1: try disturbed.load(disturbed.image { apply(disturbed) })
            case 2: #expect(disturbed.image(meanwhile: rollBack) == plain.image())
            case 3: disturbed.defragment()
            default: break
            }
            apply(plain)
            apply(disturbed)
            let agrees = plain.value == model && disturbed.hash == plain.keyspace.stateHash()
            try #require(agrees)
        }
        let copy = JSONDocument(copying: plain.document.root)
        defer { extendLifetime(copy) }
        #expect(digest(copy.root) == model.withNode(digest))
        #expect(digest(plain.document.root) == model.withNode(digest))
        #expect(plain.document.root.size() == model.withNode { $0.size() })
        plain.document.replace(at: Span(), with: .null)
        #expect(plain.document.byteCount == 1)
    }

    private func digest(_ node: JSONNode) -> UInt64 {
        var hash = StateHash()
        node.feedContent(into: &hash)
        return hash.value
    }

    @Test(arguments: [false, true])
    func `a container grows to three levels of pages, shrinks to nothing, and grows again`(
        isObject: Bool
    ) {
        var random = SeededGenerator(seed: 1)
        let replica = DocumentReplica(.container(isObject: isObject, []))
        var children: [ModelValue.Child] = []
        for goal in [500, 100, 300, 0, 10] {
            while children.count < goal {
                let name = Array("\(random.next())".utf8)
                let value = ModelValue.string(name + Array(repeating: 0, count: 600))
                let index = isObject ? children.count : random.index(below: children.count + 1)
                children.insert(.init(name: isObject ? name : [], value: value), at: index)
                if isObject {
                    value.withNode { replica.document.setMember(name.span, to: $0, at: Span()) }
                } else {
                    ModelValue.array([value]).withNode {
                        replica.document.splice(at: Span(), removing: index..<index, inserting: $0)
                    }
                }
            }
            while children.count > goal {
                let index = random.index(below: children.count)
                let name = children.remove(at: index).name
                let location = [replica.document.root.member(name.span)?.position ?? index]
                replica.document.remove(at: location.span)
            }
            replica.keyspace.checkInvariants()
            let agrees = replica.value.children == children
            #expect(agrees)
        }
    }
}
