// The merges in the bytes of a cluster map:
//
//   for each group: u8 step (0: none, 1: planned with the next group, 2: merged)
//   after a 2: u8 count | u16 node that has saved it ... | u16 first slot of the upper parent
//       | for both parents: u32 id | u16 last slot at birth | placement

internal import Bytes
internal import Slots

extension ClusterMap {
    func encodeMerges(into buffer: inout ByteBuffer) {
        for group in groups {
            guard let merge = group.merge else {
                let partner = group.partner.flatMap { self.group($0) }
                buffer.append(UInt8(partner.map(group.precedes) == true ? 1 : 0))
                continue
            }
            buffer.append(UInt8(2))
            buffer.append(UInt8(merge.savedOn.count))
            for node in merge.savedOn { buffer.append(littleEndian: node) }
            buffer.append(littleEndian: merge.parents[1].slots.first.raw)
            for parent in merge.parents {
                buffer.append(littleEndian: parent.id)
                buffer.append(littleEndian: parent.slotsAtBirth.last.raw)
                Self.append(parent.placement, to: &buffer)
            }
        }
    }

    static func readMerges(of groups: inout [Group], _ reader: inout ByteReader) throws(DecodeError)
    {
        for at in groups.indices {
            switch try reader.read(UInt8.self) {
            case 0: break
            case 1 where groups[at].partner == nil && at + 1 < groups.count:
                groups[at].partner = groups[at + 1].id
                groups[at + 1].partner = groups[at].id
            case 2 where groups[at].partner == nil:
                groups[at].merge = try readMerge(into: groups[at], &reader)
            default: throw .invalid("step of a merge")
            }
        }
    }

    private static func readMerge(into child: Group, _ reader: inout ByteReader) throws(DecodeError)
        -> Merge
    {
        var merge = Merge(parents: [])
        for _ in 0..<(try reader.read(UInt8.self)) {
            let node: UInt16 = try reader.read()
            guard node > merge.savedOn.last ?? 0 else { throw .invalid("order of voters") }
            merge.savedOn.append(node)
        }
        let seam: UInt16 = try reader.read()
        guard child.slots.first.raw < seam, seam <= child.slots.last.raw else {
            throw .invalid("slots of a retired group")
        }
        for slots in [
            SlotRange(child.slots.first, HashSlot(seam - 1)),
            SlotRange(HashSlot(seam), child.slots.last),
        ] {
            let id: UInt32 = try reader.read()
            let last: UInt16 = try reader.read()
            guard id > 0, id < child.id, slots.last.raw <= last, last < UInt16(HashSlot.count)
            else {
                throw .invalid("birth of a retired group")
            }
            merge.parents.append(
                Group(
                    id: id, slots: slots, placement: try readPlacement(&reader),
                    slotsAtBirth: SlotRange(slots.first, HashSlot(last))))
        }
        return merge
    }
}
