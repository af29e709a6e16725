// swift-tools-version: 6.2
// Each target lists the modules that it may import: `scripts/check` enforces that, and
// `docs/architecture.md` draws it. `docs/testing.md` describes the environment variables.
import Foundation
import PackageDescription

// MARK: Settings

let environment = Context.environment
let warningsAreErrors = environment["SKEIN_CI"] == "1"
let cSettings: [CSetting] = warningsAreErrors ? [.treatAllWarnings(as: .error)] : []

/// Programs and tests share one release build, so that the tests run the code that users get.
let testable: [SwiftSetting] = [.unsafeFlags(["-enable-testing"], .when(configuration: .release))]

let common: [SwiftSetting] =
    [
        .enableUpcomingFeature("ExistentialAny"),
        .enableUpcomingFeature("MemberImportVisibility"),
        .enableUpcomingFeature("InternalImportsByDefault"),
        .enableUpcomingFeature("NonisolatedNonsendingByDefault"),
        .enableExperimentalFeature("Lifetimes"),
    ] + (warningsAreErrors ? [.treatAllWarnings(as: .error)] : [])

/// Randomized tests take millions of steps, ten times faster if debug builds are optimized, too.
let optimized: [SwiftSetting] =
    environment["SKEIN_DEBUG"] == "1" ? [] : [.unsafeFlags(["-O"], .when(configuration: .debug))]

/// Most tests spend their time in the code under test, and compile much faster without optimization.
/// Their module would then be emitted by a second job, which expands the macros again.
let unoptimized: [SwiftSetting] = [
    .unsafeFlags(["-Onone", "-no-emit-module-separately-wmo"], .when(configuration: .release))
]

typealias Dependencies = [Target.Dependency]

func name(of path: String) -> String { URL(fileURLWithPath: path).lastPathComponent }

/// A deterministic target: it has no sockets, files, threads, clocks or random numbers of its own.
func pure(_ path: String, _ dependencies: Dependencies, settings: [SwiftSetting] = optimized)
    -> Target
{
    .target(
        name: name(of: path), dependencies: dependencies, path: path,
        swiftSettings: common + [.strictMemorySafety()] + settings + testable)
}

func library(_ path: String, _ dependencies: Dependencies, settings: [SwiftSetting] = testable)
    -> Target
{
    .target(
        name: name(of: path), dependencies: dependencies, path: path,
        swiftSettings: common + settings)
}

/// Links the Swift runtime into a program. With `--static-swift-stdlib`, tests could not share the build.
let staticRuntime: LinkerSetting = .unsafeFlags(
    [
        "-static-stdlib", "-lCoreFoundation", "-l_FoundationICU", "-l_FoundationCShims",
        "-l_FoundationCollections", "-lswiftSynchronization",
    ], .when(platforms: [.linux], configuration: .release))

func program(
    _ name: String, at path: String, _ dependencies: Dependencies, settings: [SwiftSetting] = common
) -> Target {
    .executableTarget(
        name: name, dependencies: dependencies, path: path, swiftSettings: settings,
        linkerSettings: [staticRuntime])
}

func system(_ name: String, _ pkgConfig: String, debian: String) -> Target {
    .systemLibrary(
        name: name, path: "Sources/C/\(name)", pkgConfig: pkgConfig, providers: [.apt([debian])])
}

/// SwiftPM indexes tests to discover them, which would include all of Foundation.
let smallIndex: SwiftSetting = .unsafeFlags(
    ["-index-ignore-system-modules"], .when(configuration: .release))

/// Tests may also import what their dependencies import.
func tests(
    _ path: String, _ dependencies: Dependencies, exclude: [String] = [],
    settings: [SwiftSetting] = unoptimized
) -> Target {
    .testTarget(
        name: name(of: path), dependencies: dependencies + ["TestSupport"], path: "Tests/\(path)",
        exclude: exclude, swiftSettings: common + settings + [smallIndex])
}

// MARK: Packages

let packages: [(url: String, from: Version)] = [
    ("https://github.com/apple/swift-collections", "1.6.0"),
    ("https://github.com/apple/swift-log", "1.16.0"),
    ("https://github.com/apple/swift-argument-parser", "1.8.0"),
    ("https://github.com/apple/swift-nio", "2.80.0"),
    ("https://github.com/apple/swift-nio-ssl", "2.37.0"),
    ("https://github.com/apple/swift-nio-http2", "1.46.0"),
    ("https://github.com/apple/swift-protobuf", "1.39.0"),
    ("https://github.com/apple/swift-metrics", "2.7.0"),
    ("https://github.com/apple/swift-distributed-tracing", "1.3.0"),
    ("https://github.com/swift-server/swift-service-lifecycle", "2.8.0"),
    ("https://github.com/swift-server/async-http-client", "1.37.0"),
    ("https://github.com/hummingbird-project/hummingbird", "2.28.0"),
]

/// In place of the default ones. Hummingbird's add swift-configuration, whose module has the name of one of ours.
let traits: [String: Set<Package.Dependency.Trait>] = [
    "hummingbird": ["FullFoundation"], "swift-protobuf": [],
]

func products(_ names: String..., of package: String) -> Dependencies {
    names.map { .product(name: $0, package: package) }
}

let deque = Target.Dependency.product(name: "DequeModule", package: "swift-collections")
let heap = Target.Dependency.product(name: "HeapModule", package: "swift-collections")
let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let tracing = Target.Dependency.product(name: "Tracing", package: "swift-distributed-tracing")
let arguments = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")
let hummingbird = Target.Dependency.product(name: "Hummingbird", package: "hummingbird")
let protobuf = Target.Dependency.product(name: "SwiftProtobuf", package: "swift-protobuf")
let nioSSL = Target.Dependency.product(name: "NIOSSL", package: "swift-nio-ssl")

// MARK: Targets

let data: Dependencies = ["Commands", "Tenants", "Store", "Cluster", "RESP", "Bytes"]
/// Everything below the node's parts.
let belowNode: Dependencies =
    data + [
        "NodeCore", "Replication", "PeerProtocol", "Access", "Scripting", "Raft", "Configuration",
        deque,
    ]
/// What a host needs to drive an engine.
let engine: Dependencies = [
    "Engine", "NodeCore", "Recovery", "Snapshot", "WAL", "Raft", "Tiering", "Configuration",
    "Bytes",
]

let targets: [Target] = [
    system("CLibuv", "libuv", debian: "libuv1-dev"),
    system("CLZ4", "liblz4", debian: "liblz4-dev"),
    system("COpenSSL", "openssl", debian: "libssl-dev"),
    // Only its header: the library is loaded at run time.
    .systemLibrary(name: "CRocksDB", path: "Sources/C/CRocksDB"),
    .target(
        name: "CSkein", path: "Sources/C/CSkein", cSettings: cSettings,
        linkerSettings: [.linkedLibrary("crypto")]),
    // Optimized in debug builds, too: tests run many scripts. `strings.c` explains how Lua is linked.
    .target(
        name: "CScripting", dependencies: ["CSkein"], path: "Sources/C/CScripting",
        cSettings: cSettings + [.unsafeFlags(["-O2"])],
        linkerSettings: [
            .linkedLibrary(":liblua5.1.a"), .linkedLibrary("m"),
            .unsafeFlags(["-Xlinker", "--wrap=luaS_newlstr"]),
        ]),
    // RE2 is linked statically, because the name of its shared library changes with most releases.
    .target(
        name: "CDocuments", path: "Sources/C/CDocuments",
        cSettings: cSettings + [.unsafeFlags(["-O2"])],
        linkerSettings: [.linkedLibrary(":libre2.a"), .linkedLibrary("cbor")]),
    // Linked statically, so that a node needs no further packages.
    .target(
        name: "CSearch", path: "Sources/C/CSearch", cSettings: cSettings,
        linkerSettings: [
            .linkedLibrary(":libstemmer.a"), .linkedLibrary(":libutf8proc.a"), .linkedLibrary("m"),
        ]),
    // The commit in `--version` and INFO. A target of its own, so that a new commit costs only a link.
    .target(
        name: "CCommit", path: "Sources/C/CCommit",
        cSettings: cSettings + [
            .define("SKEIN_COMMIT", to: environment["SKEIN_COMMIT"] ?? "unknown")
        ]),

    // The console's files, as bytes in the gateway.
    .target(
        name: "CConsole", path: "Sources/Programs/console", exclude: ["web"], cSettings: cSettings),

    pure("Sources/Base/Bytes", ["CSkein"]),
    pure("Sources/Base/Cryptography", ["Bytes", "COpenSSL"]),
    pure("Sources/Base/RESP", ["Bytes", "CSkein"]),
    library("Sources/Base/JSONValue", []),
    pure("Sources/Base/Cluster", ["Bytes"]),
    pure("Sources/Base/Configuration", ["Cluster", "Bytes"]),

    pure("Sources/Data/Tiering", ["Bytes", deque]),
    pure("Sources/Data/Store", ["Tiering", "Cluster", "Bytes", "CSkein", deque]),
    pure("Sources/Data/Tenants", ["Store", "Tiering", "Cluster", "Bytes"]),
    pure("Sources/Data/Documents", ["Store", "Bytes", "CDocuments"]),
    pure("Sources/Data/Bloom", ["Store", "Bytes"]),
    pure(
        "Sources/Data/Search",
        ["Documents", "Store", "Cluster", "RESP", "Bytes", "CSearch", "CSkein", heap]),
    pure("Sources/Data/Aggregation", ["Search", "RESP", "Bytes", "CSearch", heap]),
    pure(
        "Sources/Data/Commands",
        ["Search", "Bloom", "Documents", "Tenants", "Store", "Cluster", "RESP", "Bytes"]),
    pure("Sources/Data/Access", ["Commands", "Tenants", "RESP", "Cryptography", "Bytes"]),
    pure("Sources/Data/Scripting", data + ["Access", "CScripting"]),

    pure("Sources/Consensus/Raft", ["Bytes", deque]),
    pure("Sources/Consensus/WAL", ["Raft", "Cryptography", "Bytes"]),
    pure("Sources/Consensus/Snapshot", ["Raft", "Bytes", "CLZ4"]),
    pure("Sources/Consensus/PeerProtocol", ["Raft", "Cluster", "RESP", "Bytes"]),
    pure(
        "Sources/Consensus/Replication",
        data + ["Search", "Tiering", "PeerProtocol", "Access", "Scripting", "Raft", deque]),
    pure("Sources/Consensus/Coordination", data + ["Replication", "Access", "Scripting", "Raft"]),

    pure(
        "Sources/Node/NodeCore",
        data + [
            "Replication", "PeerProtocol", "Access", "Scripting", "WAL", "Snapshot", "Raft",
            "Tiering", "Configuration", deque,
        ]),
    pure("Sources/Node/Peers", belowNode + ["Snapshot"]),
    pure(
        "Sources/Node/Groups", belowNode + ["Peers", "WAL", "Snapshot", "Tiering", "Cryptography"]),
    pure("Sources/Node/Membership", belowNode + ["Peers"]),
    pure("Sources/Node/Routing", belowNode + ["Peers", "Coordination"]),
    pure("Sources/Node/AccessControl", belowNode + ["Cryptography"]),
    pure("Sources/Node/PubSub", belowNode + ["Peers"]),
    pure("Sources/Node/ClusterMode", belowNode + ["Routing", "Peers"]),
    pure("Sources/Node/ClientTasks", belowNode + ["Routing"]),
    pure("Sources/Node/Queries", belowNode + ["ClientTasks", "Aggregation", "Search", "Tiering"]),
    pure("Sources/Node/ChangeConsumers", belowNode + ["ClientTasks", "PubSub", "Routing"]),
    pure(
        "Sources/Node/Clients",
        belowNode + [
            "AccessControl", "PubSub", "ClusterMode", "ClientTasks", "ChangeConsumers", "Routing",
            "Queries", "Peers", "Coordination", "Cryptography",
        ]),
    pure(
        "Sources/Node/Engine",
        belowNode + [
            "Clients", "AccessControl", "PubSub", "ClusterMode", "Routing", "Membership", "Groups",
            "Peers", "Coordination", "WAL", "Snapshot", "Tiering",
        ]),

    library("Sources/Host/ObjectStorage", []),
    library("Sources/Host/UV", ["CLibuv", "COpenSSL", "Bytes"]),
    library("Sources/Host/StorageEngines", ["Tiering", "UV", "Cryptography", "Bytes", "CRocksDB"]),
    pure(
        "Sources/Host/Recovery",
        data + ["NodeCore", "Replication", "PeerProtocol", "WAL", "Snapshot", "Raft", "Tiering"]),
    library(
        "Sources/Host/Server",
        engine + [
            "StorageEngines", "UV", "Access", "Commands", "Cluster", "Cryptography", "CSkein",
            "CCommit",
            "CScripting", "JSONValue", logging,
        ]),
    pure(
        "Sources/Host/Archive",
        ["Replication", "PeerProtocol", "Snapshot", "Raft", "Cluster", "Cryptography", "Bytes"]),
    pure(
        "Sources/Host/Replay",
        data + ["Archive", "Replication", "PeerProtocol", "Snapshot", "Raft", "Tiering"]),
    library(
        "Sources/Host/Archiving",
        [
            "Archive", "ObjectStorage", "Server", "UV", "NodeCore", "PeerProtocol", "Snapshot",
            "Raft", "Cluster", "Cryptography", "Bytes",
        ]),

    library("Sources/Client/Administration", ["JSONValue"]),
    pure("Sources/Client/Verification", ["RESP", "Bytes"]),
    library(
        "Sources/Client/Skein",
        [
            .product(name: "NIOCore", package: "swift-nio"),
            .product(name: "NIOPosix", package: "swift-nio"),
            .product(name: "NIOConcurrencyHelpers", package: "swift-nio"),
            nioSSL,
            .product(name: "Metrics", package: "swift-metrics"),
            .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            tracing, logging,
        ],
        // A library with unsafe flags cannot be depended on.
        settings: environment["SKEIN_ONLY"] == "NIO" ? testable : []),

    library(
        "Sources/Gateway/GatewayCore",
        ["Skein", "JSONValue", "COpenSSL", nioSSL, logging, arguments]
            + products("NIOConcurrencyHelpers", of: "swift-nio")),
    // `scripts/protos` generates its code.
    .target(
        name: "Protos", dependencies: [protobuf], path: "Sources/Gateway/Protos",
        exclude: ["Definitions"]),
    library(
        "Sources/Gateway/RPC",
        ["GatewayCore", "JSONValue", nioSSL, protobuf]
            + products("NIOCore", "NIOPosix", "NIOHTTP1", of: "swift-nio")
            + products("NIOHTTP2", "NIOHPACK", of: "swift-nio-http2")),
    library(
        "Sources/Gateway/EtcdAPI",
        ["RPC", "Protos", "GatewayCore", "Skein", "COpenSSL", nioSSL, protobuf, logging, arguments]
            + products("NIOCore", "NIOPosix", of: "swift-nio")
            + products("UnixSignals", of: "swift-service-lifecycle")),

    pure("Sources/Operator/Reconciliation", []),
    library("Sources/Operator/Manifests", ["Reconciliation", "JSONValue"]),
    library(
        "Sources/Operator/Kubernetes",
        ["JSONValue", nioSSL] + products("AsyncHTTPClient", of: "async-http-client")
            + products("NIOCore", "NIOPosix", "NIOHTTP1", of: "swift-nio")),
    library(
        "Sources/Operator/NodeControl",
        ["Reconciliation", "Administration", "Skein", "COpenSSL", nioSSL, logging]),
    library(
        "Sources/Operator/Controller",
        ["Kubernetes", "Manifests", "NodeControl", "Reconciliation", "JSONValue"]),

    program("skein-server", at: "Sources/Programs/skein-server", ["Server"]),
    // Its product is `skein`, a name that some file systems do not tell from the module `Skein`.
    program(
        "skein-admin", at: "Sources/Programs/skein",
        [
            "ObjectStorage", "Replay", "Replication", "Search", "Tenants", "Tiering",
            "Server", "Recovery", "Engine", "NodeCore", "UV", "Commands", "Store", "Cluster",
            "Configuration", "Cryptography", "RESP", "Bytes", "Administration", "JSONValue",
            "Archive", "Archiving", "PeerProtocol", "Snapshot", "Raft", "Verification", arguments,
        ]),
    program(
        "skein-gateway", at: "Sources/Programs/skein-gateway",
        [
            "EtcdAPI", "GatewayCore", "Protos", protobuf,
            "Skein", "Administration", "JSONValue", "CConsole", tracing,
            .product(name: "NIOHTTP1", package: "swift-nio"), hummingbird,
            nioSSL,
            "COpenSSL", arguments,
        ],
        settings: [
            .enableUpcomingFeature("ExistentialAny"),
            .enableUpcomingFeature("InternalImportsByDefault"),
        ]),
    program(
        "skein-s3", at: "Sources/Programs/skein-s3",
        ["ObjectStorage", "COpenSSL", nioSSL]
            + products("AsyncHTTPClient", of: "async-http-client")
            + products("NIOCore", "NIOPosix", "NIOHTTP1", of: "swift-nio")),
    program(
        "skein-operator", at: "Sources/Programs/skein-operator",
        ["Controller", "Kubernetes", arguments]
            + products("UnixSignals", of: "swift-service-lifecycle")),

    .target(name: "TestSupport", path: "Tests/Support", swiftSettings: common),
    tests("Unit/BytesTests", ["Bytes"]),
    tests("Unit/RESPTests", ["RESP"]),
    tests("Unit/ClusterTests", ["Cluster"]),
    tests("Unit/ConfigurationTests", ["Configuration"]),
    tests("Unit/CryptographyTests", ["Cryptography"]),
    tests("Unit/StoreTests", ["Store"], settings: optimized),
    tests("Unit/TieringTests", ["StorageEngines", "Simulator", "Commands"]),
    tests("Unit/DocumentsTests", ["Documents"]),
    tests("Unit/SearchTests", ["Search"]),
    tests("Unit/CommandsTests", ["Bloom", "Commands", "Simulator"]),
    tests("Unit/AccessTests", ["Access"]),
    tests("Unit/ScriptingTests", ["Scripting", "Simulator"]),
    tests("Unit/RaftTests", ["Raft"], exclude: ["Scripts"], settings: optimized),
    tests("Unit/WALTests", ["WAL", "Simulator"]),
    tests("Unit/SnapshotTests", ["Snapshot", "Simulator"]),
    tests("Unit/PeerProtocolTests", ["PeerProtocol"]),
    tests("Unit/ReplicationTests", ["Replication", "Simulator"]),
    tests("Unit/PeersTests", ["Peers"]),
    tests("Unit/GroupsTests", ["Groups"]),
    tests("Unit/MembershipTests", ["Membership"]),
    tests("Unit/RoutingTests", ["Routing"]),
    tests("Unit/ClientsTests", ["Clients"]),
    tests("Unit/EngineTests", ["Engine", "Simulator", "Administration"]),
    tests("Unit/VerificationTests", ["Verification"]),
    tests("Unit/ObjectStorageTests", ["ObjectStorage"]),
    tests("Unit/ArchiveTests", ["Archiving"]),
    tests("Unit/ReplayTests", ["Replay"]),
    tests("Unit/UVTests", ["UV"]),
    tests("Unit/ServerTests", ["Server"]),
    tests("Unit/EtcdAPITests", ["EtcdAPI"]),
    tests("Unit/OperatorTests", ["Controller"]),

    pure(
        "Tests/Simulation/Simulator",
        engine + [
            "Verification", "PeerProtocol", "Peers", "Store", "Cluster", "Cryptography", "RESP",
            deque, heap,
        ]),
    pure(
        "Tests/Simulation/Scenarios",
        engine + ["Simulator", "PeerProtocol", "Cluster", "RESP", deque], settings: unoptimized),
    program("skein-sim", at: "Tests/Simulation/skein-sim", ["Scenarios", "Simulator", arguments]),
    tests("Simulation/SimulatorTests", ["Scenarios"]),
    tests("Simulation/ReconciliationTests", ["Reconciliation"], settings: optimized),

    tests("Process/ProcessTests", ["WAL", "RESP"]),
    tests("Process/ClientTests", ["Skein", nioSSL]),
    program(
        "skein-torture", at: "Tests/Process/Torture",
        ["Simulator", "TestSupport", "RESP", "Bytes", arguments]),
]

// MARK: Parts of the package

// SwiftPM puts a dependency directly into `checkouts`, as a clone that borrows the objects of its repository cache.
let isDependency =
    Context.packageDirectory.split(separator: "/").dropLast().last == "checkouts"
    && FileManager.default.fileExists(
        atPath: Context.packageDirectory + "/.git/objects/info/alternates")

// Other packages get the client library alone, or the names of all our targets would have to differ from theirs.
// SKEIN_ONLY keeps the targets that it lists, and fetches only their packages. `NIO` stands for those that need SwiftNIO,
// and `Store` for all others.
let httpClients: Set = ["skein-s3", "skein-operator", "Controller", "Kubernetes", "OperatorTests"]
let nio = httpClients.union([
    "Skein", "skein-gateway", "CConsole", "ClientTests", "GatewayCore", "Protos", "RPC", "EtcdAPI",
    "EtcdAPITests", "Reconciliation", "ReconciliationTests", "Manifests", "NodeControl",
])
var kept = Set(targets.map(\.name))
switch isDependency ? "Skein" : environment["SKEIN_ONLY"] ?? "" {
// async-http-client brings a module named `Configuration`, so it cannot share a build with ours.
case "": kept.subtract(httpClients)
case "NIO": kept = nio
case "Store": kept.subtract(nio)
case let list: kept = Set(list.split(separator: ",").map(String.init))
}

var usedPackages: Set<String> = []
var pending = targets.filter { kept.contains($0.name) }
while let target = pending.popLast() {
    for dependency in target.dependencies {
        if case .productItem(_, let package?, _, _) = dependency { usedPackages.insert(package) }
        if case .byNameItem(let name, _) = dependency, kept.insert(name).inserted {
            pending += targets.filter { $0.name == name }
        }
    }
}

let package = Package(
    name: "skein",
    platforms: [.macOS(.v15)],
    products: (kept.contains("Skein") ? [.library(name: "Skein", targets: ["Skein"])] : [])
        + (kept.contains("skein-admin")
            ? [.executable(name: "skein", targets: ["skein-admin"])] : []),
    dependencies: packages.filter { usedPackages.contains(name(of: $0.url)) }.map {
        .package(url: $0.url, from: $0.from, traits: traits[name(of: $0.url)] ?? [.defaults])
    },
    targets: targets.filter { kept.contains($0.name) },
    swiftLanguageModes: [.v6],
    cxxLanguageStandard: .cxx17
)
