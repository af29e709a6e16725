internal import Bloom
public import Commands
internal import EtcdFeature
internal import JSONFeature
internal import Redis
internal import SearchFeature

/// The features of Skein, which `CommandTable.features` gets through the linker.
///
/// Snapshots store the features' parts in this order, so a new feature goes last. A program that is built without one of
/// them cannot share data or a cluster with one that has it.
@_silgen_name("skein_registered_features")
public func allFeatures() -> [any Feature.Type] {
    [RedisCommands.self, JSONCommands.self, BloomFilters.self, Etcd.self, Indexes.self]
}
