internal import Bytes

/// Refers to a list, hash, set, sorted set or composite value.
public protocol CollectionHandle {
    var place: CollectionPlace { get }
}

extension CollectionHandle {
    var item: Item { place.item }

    /// The name for OBJECT ENCODING.
    public var encodingName: StaticString { item.encodingName }

    /// Feeds the encoding, then the elements in order.
    public func feed(_ hash: inout StateHash) { item.feedCollection(&hash) }
}

/// The location of the collection behind a `CollectionHandle`: a key's item, or an item of its own
/// until a key gets the collection.
///
/// Every change goes through `change`, so that the current image and the memory accounting notice
/// it.
public struct CollectionPlace {
    /// The item of a key.
    struct Home {
        let core: KeyspaceCore
        let item: Item
        let site: Keyspace.Site
    }

    /// A value created without a key. Handles made before the value moves to a key share this
    /// object, and find the key's item through it afterwards.
    final class DetachedValue {
        var home: Home?
        var own: OpenItem?

        init(_ own: OpenItem) { self.own = own }

        deinit { own?.destroy() }
    }

    private let newborn: DetachedValue?
    let home: Home?
    private let part: Item?

    init(_ home: Home) {
        self.home = home
        newborn = nil
        part = nil
    }

    /// A part of another collection. It may be changed only within a change of that one.
    init(part: Item) {
        home = nil
        newborn = nil
        self.part = part
    }

    /// An empty collection without a key.
    init(empty form: Item.Form) {
        let open = OpenItem(key: Span(), headroom: 0, hasExpiry: false)
        open.setEmpty(form)
        self.init(own: open)
    }

    init(own: OpenItem) {
        home = nil
        newborn = DetachedValue(own)
        part = nil
    }

    /// The key's item; nil if the collection belongs to no key.
    var keyed: Home? { home ?? newborn?.home }

    /// The item that holds the value.
    var item: Item {
        if let home { return home.item.resident }
        return otherItem
    }

    private var otherItem: Item {
        if let part { return part }
        if let home = newborn!.home { return home.item.resident }
        return newborn!.own!.item
    }

    /// The item stays the same, because a key's item never moves while a command holds its value.
    func change<R>(_ body: (OpenItem) -> R) -> R {
        if let home { return home.core.change(home.item, at: home.site, body) }
        if let part { return body(OpenItem(part: part)) }
        if let home = newborn!.home { return home.core.change(home.item, at: home.site, body) }
        return body(newborn!.own!)
    }

    /// Passes a removed part of the value to the drop queue, which frees large values in slices.
    func dispose(of part: consuming ListTree) {
        guard part.count > 0 else { return }
        guard let home = keyed else { return }
        let open = OpenItem(key: Span(), headroom: 0, hasExpiry: false)
        open.setBoxed(part, form: .listTree)
        home.core.state.dropQueue.dispose(of: open)
    }

    /// Moves a value without a key into a key's open item. Existing handles then refer to that
    /// item.
    func move(to open: OpenItem, _ core: KeyspaceCore, _ site: Keyspace.Site) {
        guard let newborn, let own = newborn.own else {
            invariantFailed("a collection was given to a second key")
        }
        open.takeValue(of: own)
        own.destroy()
        newborn.own = nil
        newborn.home = Home(core: core, item: open.item, site: site)
    }
}
