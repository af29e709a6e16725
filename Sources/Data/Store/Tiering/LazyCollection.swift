internal import Bytes
internal import Tiering

/// A key's collection for a command that reads many of them. A cold one is loaded only within `withLoaded`, so that
/// together they may be larger than memory. Valid until the key is removed or gets another value.
public struct LazyCollection {
    fileprivate let home: CollectionPlace.Home
    fileprivate let order: SipHash

    /// The number of elements. Loads nothing.
    public var count: Int { home.item.elementCount }

    /// Whether the value is in memory.
    public var isResident: Bool { home.item.isResident }

    /// The value, if it is of this kind. It may be used only while `isResident`.
    public var set: SetValue { SetValue(CollectionPlace(home), order: order) }
    public var sortedSet: SortedSetValue { SortedSetValue(CollectionPlace(home), order: order) }

    /// Runs `body` with the value in memory. One that had to be loaded leaves again afterwards if memory is short.
    public func withLoaded(_ body: () -> Void) {
        guard !isResident else { return body() }
        _ = home.core.load(home.item, at: home.site, order: order)
        body()
        guard home.core.state.tiering.tier?.keepsLoadedValues == false else { return }
        home.core.dropLoaded(home.item, at: home.site)
    }
}

extension Keyspace {
    public func lazyCollection(_ handle: KeyHandle) -> LazyCollection {
        LazyCollection(
            home: CollectionPlace.Home(core: core, item: item(of: handle), site: handle.site),
            order: order)
    }
}
