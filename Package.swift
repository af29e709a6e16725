// swift-tools-version: 6.2
// A target may import its dependencies, and theirs: `scripts/check` enforces that, and
// `docs/developing/architecture.md` draws it. `docs/developing/testing.md` describes the environment variables.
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

/// Compiles three to ten times faster. For code that runs rarely, and for tests that spend their time in the code under test.
/// The module would then be emitted by a second job, which expands the macros again.
let unoptimized: [SwiftSetting] = [
    .unsafeFlags(["-Onone", "-no-emit-module-separately-wmo"], .when(configuration: .release))
]

/// For small classes that every request passes through many times, where the checks were a tenth of a GET. Debug builds keep them.
let uncheckedExclusivity: [SwiftSetting] = [
    .unsafeFlags(["-enforce-exclusivity=unchecked"], .when(configuration: .release))
]

typealias Dependencies = [Target.Dependency]

func name(of path: String) -> String { URL(fileURLWithPath: path).lastPathComponent }

func library(_ path: String, _ dependencies: Dependencies, settings: [SwiftSetting] = []) -> Target
{
    .target(
        name: name(of: path), dependencies: dependencies, path: path,
        swiftSettings: common + settings + testable)
}

/// A deterministic target: it has no sockets, files, threads, clocks or random numbers of its own.
func pure(_ path: String, _ dependencies: Dependencies, settings: [SwiftSetting] = optimized)
    -> Target
{
    library(path, dependencies, settings: [.strictMemorySafety()] + settings)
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

/// In place of the default ones. They leave out code that would only take time to build.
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

/// The server, its tools and their tests. None of them needs SwiftNIO.
let store: [Target] = [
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
    // The commit in `--version` and INFO. A target of its own, so that a new commit costs only a link.
    .target(
        name: "CCommit", path: "Sources/C/CCommit",
        cSettings: cSettings + [
            .define("SKEIN_COMMIT", to: environment["SKEIN_COMMIT"] ?? "unknown")
        ]),

    pure("Sources/Base/Bytes", ["CSkein"]),
    pure("Sources/Base/Cryptography", ["Bytes", "COpenSSL"]),
    pure("Sources/Base/RESP", ["Bytes"]),
    library("Sources/Base/JSONCoding", []),
    pure("Sources/Base/Slots", ["Bytes"]),
    pure("Sources/Base/Cluster", ["Slots"]),
    pure("Sources/Base/Settings", ["Cluster"]),
    pure("Sources/Base/Directives", ["Settings"], settings: unoptimized),

    pure("Sources/Data/Tiering", ["Bytes", deque]),
    pure("Sources/Data/Store", ["Tiering", "Slots"]),
    pure("Sources/Data/Commands", ["Store", "RESP"]),
    pure("Sources/Data/Access", ["Cryptography", "Commands"]),
    pure("Sources/Data/RDB", ["Commands"]),
    pure(
        "Sources/Data/Scripting", ["RDB", "Access", "CScripting"],
        settings: optimized + uncheckedExclusivity),

    pure("Sources/Consensus/Raft", ["Bytes", deque]),
    pure("Sources/Consensus/WAL", ["Raft", "Cryptography"]),
    pure("Sources/Consensus/Snapshot", ["Raft", "CLZ4"]),
    pure("Sources/Consensus/PeerProtocol", ["Raft", "Cluster", "RESP"]),
    pure("Sources/Consensus/Replication", ["Scripting", "PeerProtocol"]),
    pure("Sources/Consensus/Coordination", ["Replication"]),

    pure("Sources/Node/Planning", ["Cluster"]),
    pure("Sources/Node/NodeCore", ["WAL", "Snapshot", "Replication", "Planning", "Directives"]),
    pure("Sources/Node/Peers", ["NodeCore"]),
    pure("Sources/Node/NodeWAL", ["NodeCore"]),
    pure("Sources/Node/Snapshotting", ["NodeWAL", "Peers"]),
    pure("Sources/Node/Groups", ["Snapshotting"]),
    pure("Sources/Node/Membership", ["Peers"]),
    pure("Sources/Node/Routing", ["Peers", "Coordination"]),
    pure("Sources/Node/AccessControl", ["NodeCore"]),
    pure("Sources/Node/PubSub", ["Peers"]),
    pure("Sources/Node/ClusterMode", ["Routing"]),
    pure("Sources/Node/CommandTasks", ["Routing"]),
    pure("Sources/Node/ChangeConsumers", ["PubSub", "CommandTasks"]),
    pure("Sources/Node/Sessions", ["ClusterMode", "ChangeConsumers", "AccessControl"]),
    pure("Sources/Node/Engine", ["Sessions", "Membership", "Groups"]),
    pure("Sources/Node/NodeAdmin", ["Engine"], settings: unoptimized),

    // Whatever links `Commands` must also link this.
    pure(
        "Sources/Features/FeatureRegistry",
        ["Redis", "JSONFeature", "Bloom", "EtcdFeature", "SearchFeature"]),
    pure("Sources/Features/Redis", ["Scripting"]),
    pure("Sources/Features/Bloom", ["RDB"]),
    pure("Sources/Features/Etcd/Tenants", ["Store"]),
    pure("Sources/Features/Etcd/EtcdFeature", ["Tenants", "CommandTasks", "AccessControl"]),
    pure("Sources/Features/JSON/JSONStore", ["Store", "CDocuments"]),
    pure("Sources/Features/JSON/JSONFeature", ["JSONStore", "RDB"]),
    // RE2 is linked statically, because the name of its shared library changes with most releases.
    .target(
        name: "CDocuments", path: "Sources/Features/JSON/CDocuments",
        cSettings: cSettings + [.unsafeFlags(["-O2"])],
        linkerSettings: [.linkedLibrary(":libre2.a"), .linkedLibrary("cbor")]),
    pure("Sources/Features/Search/Search", ["JSONStore", "RESP", "CSearch", heap]),
    pure("Sources/Features/Search/Aggregation", ["Search"]),
    pure("Sources/Features/Search/SearchFeature", ["CommandTasks", "Aggregation"]),
    // Linked statically, so that a node needs no further packages.
    .target(
        name: "CSearch", path: "Sources/Features/Search/CSearch", cSettings: cSettings,
        linkerSettings: [
            .linkedLibrary(":libstemmer.a"), .linkedLibrary(":libutf8proc.a"), .linkedLibrary("m"),
        ]),

    library("Sources/Host/UV", ["Bytes", "CLibuv", "COpenSSL"], settings: uncheckedExclusivity),
    library("Sources/Host/StorageEngines", ["UV", "Cryptography", "Tiering", "CRocksDB"]),
    library("Sources/Host/DataFiles", ["StorageEngines", "NodeCore", logging]),
    pure("Sources/Host/Recovery", ["NodeCore"]),
    library("Sources/Host/Server", ["Engine", "DataFiles", "JSONCoding", "CCommit"]),

    library("Sources/Tools/Administration", ["JSONCoding"], settings: unoptimized),
    pure("Sources/Tools/Verification", ["RESP"]),
    library("Sources/Tools/ObjectStorage", []),
    pure("Sources/Tools/ArchiveFormat", ["Snapshot", "Replication"]),
    pure("Sources/Tools/Replay", ["ArchiveFormat"]),
    library("Sources/Tools/ToolSupport", ["Server", "Administration", arguments]),
    library("Sources/Tools/Archiver", ["ToolSupport", "ObjectStorage", "ArchiveFormat"]),
    library("Sources/Tools/Backups", ["Recovery", "ToolSupport"]),
    library("Sources/Tools/Migration", ["Replay", "Backups", "Search", "Tenants"]),
    library("Sources/Tools/Restoration", ["Migration", "Archiver"]),
    library("Sources/Tools/Standby", ["Restoration"]),
    library("Sources/Tools/LoadTesting", ["Verification", "ToolSupport", "ObjectStorage"]),
    library("Sources/Tools/CLI", ["Standby", "LoadTesting"], settings: unoptimized),

    program(
        "skein-server", at: "Sources/Programs/skein-server",
        ["NodeAdmin", "Server", "FeatureRegistry"]),
    // Its product is `skein`, a name that some file systems do not tell from the module `Skein`.
    program("skein-admin", at: "Sources/Programs/skein", ["CLI", "FeatureRegistry"]),

    .target(name: "TestSupport", path: "Tests/Support", swiftSettings: common),
    tests("Unit/AccessTests", ["Access", "FeatureRegistry"]),
    tests("Unit/ArchiveTests", ["Archiver", "Replay", "FeatureRegistry"]),
    tests("Unit/BytesTests", ["Bytes"]),
    tests("Unit/ClusterTests", ["Planning"]),
    tests("Unit/CommandsTests", ["Simulator", "FeatureRegistry"]),
    tests("Unit/CryptographyTests", ["Cryptography"]),
    tests("Unit/DirectivesTests", ["Directives"]),
    tests("Unit/EngineTests", ["Simulator", "Recovery", "Administration", "FeatureRegistry"]),
    tests("Unit/GroupsTests", ["Groups", "FeatureRegistry"]),
    tests("Unit/JSONStoreTests", ["JSONStore", "Cluster"]),
    tests("Unit/MembershipTests", ["Membership", "FeatureRegistry"]),
    tests("Unit/ObjectStorageTests", ["ObjectStorage"]),
    tests("Unit/PeerProtocolTests", ["PeerProtocol"]),
    tests("Unit/PeersTests", ["Peers", "FeatureRegistry"]),
    tests("Unit/RESPTests", ["RESP"]),
    tests("Unit/RaftTests", ["Raft"], exclude: ["Scripts"], settings: optimized),
    tests("Unit/ReplayTests", ["Replay", "FeatureRegistry"]),
    tests("Unit/ReplicationTests", ["Simulator", "FeatureRegistry"]),
    tests("Unit/RoutingTests", ["Routing", "FeatureRegistry"]),
    tests("Unit/ScriptingTests", ["Simulator", "FeatureRegistry"]),
    tests("Unit/SearchTests", ["Search"]),
    tests("Unit/ServerTests", ["NodeAdmin", "Backups", "FeatureRegistry"]),
    tests("Unit/SessionsTests", ["Sessions", "FeatureRegistry"]),
    tests("Unit/SnapshotTests", ["Simulator", "FeatureRegistry"]),
    tests("Unit/StoreTests", ["Store"], settings: optimized),
    tests("Unit/TieringTests", ["Simulator", "StorageEngines", "FeatureRegistry"]),
    tests("Unit/UVTests", ["UV"]),
    tests("Unit/VerificationTests", ["Verification"]),
    tests("Unit/WALTests", ["Simulator", "FeatureRegistry"]),

    pure("Tests/Simulation/Simulator", ["NodeAdmin", "Verification", heap]),
    pure("Tests/Simulation/Scenarios", ["Simulator"], settings: unoptimized),
    program(
        "skein-sim", at: "Tests/Simulation/skein-sim", ["Scenarios", arguments, "FeatureRegistry"]),
    tests("Simulation/SimulatorTests", ["Scenarios", "FeatureRegistry"]),
    tests("Process/ProcessTests", ["WAL", "RESP"]),
    program(
        "skein-torture", at: "Tests/Process/Torture",
        ["Simulator", "TestSupport", arguments, "FeatureRegistry"]),
]

/// The client library, the programs that speak HTTP, gRPC, S3 and Kubernetes, and their tests.
let nio: [Target] = [
    .target(
        name: "Skein",
        dependencies: [nioSSL, tracing, logging]
            + products("NIOCore", "NIOPosix", "NIOConcurrencyHelpers", of: "swift-nio")
            + products("Metrics", of: "swift-metrics")
            + products("ServiceLifecycle", of: "swift-service-lifecycle"),
        // A library with unsafe flags cannot be depended on.
        path: "Sources/Client/Skein",
        swiftSettings: common + (environment["SKEIN_ONLY"] == "NIO" ? testable : [])),

    // The console's files, as bytes in the gateway.
    .target(
        name: "CConsole", path: "Sources/Programs/console", exclude: ["web"], cSettings: cSettings),
    library(
        "Sources/Gateway/GatewayCore",
        ["Skein", "JSONCoding", "COpenSSL", nioSSL, logging, arguments]
            + products("NIOConcurrencyHelpers", of: "swift-nio")),
    // `scripts/protos` generates its code.
    .target(
        name: "Protos", dependencies: [protobuf], path: "Sources/Gateway/Protos",
        exclude: ["Definitions"]),
    library(
        "Sources/Gateway/RPC",
        ["GatewayCore", "JSONCoding", nioSSL, protobuf]
            + products("NIOCore", "NIOPosix", "NIOHTTP1", of: "swift-nio")
            + products("NIOHTTP2", "NIOHPACK", of: "swift-nio-http2")),
    library(
        "Sources/Gateway/EtcdAPI",
        ["RPC", "Protos", "GatewayCore", "Skein", "COpenSSL", nioSSL, protobuf, logging, arguments]
            + products("NIOCore", "NIOPosix", of: "swift-nio")
            + products("UnixSignals", of: "swift-service-lifecycle")),

    pure("Sources/Operator/Reconciliation", []),
    library("Sources/Operator/Manifests", ["Reconciliation", "JSONCoding"], settings: unoptimized),
    library(
        "Sources/Operator/Kubernetes",
        ["JSONCoding", nioSSL] + products("AsyncHTTPClient", of: "async-http-client")
            + products("NIOCore", "NIOPosix", "NIOHTTP1", of: "swift-nio"), settings: unoptimized),
    library(
        "Sources/Operator/NodeControl",
        ["Reconciliation", "Administration", "Skein", "COpenSSL", nioSSL, logging],
        settings: unoptimized),
    library(
        "Sources/Operator/Controller",
        ["Kubernetes", "Manifests", "NodeControl", "Reconciliation", "JSONCoding"],
        settings: unoptimized),

    program(
        "skein-gateway", at: "Sources/Programs/skein-gateway",
        [
            "EtcdAPI", "GatewayCore", "Protos", protobuf,
            "Skein", "Administration", "JSONCoding", "CConsole", tracing,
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

    tests("Unit/EtcdAPITests", ["EtcdAPI"]),
    tests("Unit/OperatorTests", ["Controller"]),
    tests("Simulation/ReconciliationTests", ["Reconciliation"], settings: optimized),
    tests("Process/ClientTests", ["Skein", nioSSL]),
]

// MARK: Parts of the package

// SwiftPM puts a dependency directly into `checkouts`, as a clone that borrows the objects of its repository cache.
let isDependency =
    Context.packageDirectory.split(separator: "/").dropLast().last == "checkouts"
    && FileManager.default.fileExists(
        atPath: Context.packageDirectory + "/.git/objects/info/alternates")

let all = store + nio

func name(of dependency: Target.Dependency) -> String {
    switch dependency {
    case .byNameItem(let name, _), .productItem(let name, _, _, _): name
    default: fatalError("name a target or a product")
    }
}

// SwiftPM rebuilds a target only when a direct dependency changes. With an outdated layout of an indirect dependency's
// struct, the program would crash. So all dependencies are made direct.
let declared = Dictionary(uniqueKeysWithValues: all.map { ($0.name, $0.dependencies) })
for target in all {
    var (pending, seen) = (target.dependencies, Set<String>())
    target.dependencies = []
    while let next = pending.popLast() {
        guard seen.insert(name(of: next)).inserted else { continue }
        target.dependencies.append(next)
        pending += declared[name(of: next)] ?? []
    }
}

// Other packages get the client library alone, or the names of all our targets would have to differ from theirs.
// SKEIN_ONLY keeps some targets and what they need, so that nothing else is fetched or built.
let chosen =
    switch isDependency ? "Skein" : environment["SKEIN_ONLY"] ?? "" {
    case "": all
    case "Store": store
    case "NIO": nio
    case let list: all.filter { list.split(separator: ",").contains($0.name[...]) }
    }
let needed = chosen.flatMap(\.dependencies)
let kept = Set(chosen.map(\.name) + needed.map { name(of: $0) })
var usedPackages: Set<String> = []
for case .productItem(_, let package?, _, _) in needed { usedPackages.insert(package) }

let package = Package(
    name: "skein",
    platforms: [.macOS(.v15)],
    products: (kept.contains("Skein") ? [.library(name: "Skein", targets: ["Skein"])] : [])
        + (kept.contains("skein-admin")
            ? [.executable(name: "skein", targets: ["skein-admin"])] : []),
    dependencies: packages.filter { usedPackages.contains(name(of: $0.url)) }.map {
        .package(url: $0.url, from: $0.from, traits: traits[name(of: $0.url)] ?? [.defaults])
    },
    targets: all.filter { kept.contains($0.name) },
    swiftLanguageModes: [.v6],
    cxxLanguageStandard: .cxx17
)
