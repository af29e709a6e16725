import Bloom
public import Commands
import JSONFeature
import Redis

/// In place of `FeatureRegistry`, which would need most of a node.
@_silgen_name("skein_registered_features")
public func fuzzedFeatures() -> [any Feature.Type] {
    [RedisCommands.self, JSONCommands.self, BloomFilters.self]
}
