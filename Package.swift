// swift-tools-version: 6.2
// One target per layer; an import upward does not compile. `docs/architecture.md` draws the arrows
// and `scripts/check` compares them with this file.
import Foundation
import PackageDescription

/// SKEIN_CI=1 turns every warning into an error, in C targets too.
let warningsAreErrors = Context.environment["SKEIN_CI"] == "1"

let common: [SwiftSetting] =
    [
        .enableUpcomingFeature("ExistentialAny"),
        .enableUpcomingFeature("MemberImportVisibility"),
        .enableUpcomingFeature("InternalImportsByDefault"),
        .enableUpcomingFeature("NonisolatedNonsendingByDefault"),
        .enableExperimentalFeature("Lifetimes"),
    ] + (warningsAreErrors ? [.treatAllWarnings(as: .error)] : [])

/// Tests make millions of random steps in the deterministic targets. Optimized, also in debug builds,
/// they take a tenth of the time. SKEIN_DEBUG=1 turns that off, for a debugger.
let optimized: [SwiftSetting] =
    Context.environment["SKEIN_DEBUG"] == "1"
    ? [] : [.unsafeFlags(["-O"], .when(configuration: .debug))]

/// Most tests spend their time in the code under test. Without optimization they compile much faster.
let tests: [SwiftSetting] = common + [.unsafeFlags(["-Onone"], .when(configuration: .release))]

/// Deterministic targets: no sockets, files, threads, clocks or random numbers of their own.
let pure: [SwiftSetting] = common + [.strictMemorySafety()] + optimized

/// What `skein-server --version` and INFO tell; scripts/build sets it. A target of its own holds it,
/// so that another commit costs a link and little more.
let commit = Context.environment["SKEIN_COMMIT"] ?? "unknown"

let cSettings: [CSetting] = warningsAreErrors ? [.treatAllWarnings(as: .error)] : []

let deque = Target.Dependency.product(name: "DequeModule", package: "swift-collections")
let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let arguments = Target.Dependency.product(
    name: "ArgumentParser", package: "swift-argument-parser")

// The client library and what is built on it. The server uses none of this.
let client: [Target.Dependency] = [
    .product(name: "NIOCore", package: "swift-nio"),
    .product(name: "NIOPosix", package: "swift-nio"),
    .product(name: "NIOConcurrencyHelpers", package: "swift-nio"),
    .product(name: "Metrics", package: "swift-metrics"),
    .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
    logging,
]

let package = Package(
    name: "skein",
    platforms: [.macOS(.v15)],
    products: [
        .library(name: "Skein", targets: ["Skein"]),
        // The folder has another name, because some file systems do not distinguish it from `Skein`.
        .executable(name: "skein", targets: ["skein-admin"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-collections", from: "1.6.0"),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.0"),
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.0"),
        .package(url: "https://github.com/apple/swift-nio", from: "2.80.0"),
        .package(url: "https://github.com/apple/swift-metrics", from: "2.7.0"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.8.0"),
    ],
    targets: [
        .systemLibrary(name: "CLibuv", pkgConfig: "libuv", providers: [.apt(["libuv1-dev"])]),
        .systemLibrary(name: "CLZ4", pkgConfig: "liblz4", providers: [.apt(["liblz4-dev"])]),
        .systemLibrary(
            name: "CLibLua", pkgConfig: "lua5.1", providers: [.apt(["liblua5.1-0-dev"])]),
        .target(name: "CSkein", cSettings: cSettings),
        // Fast in debug builds, too: tests run many scripts.
        .target(
            name: "CScripting", dependencies: ["CLibLua", "CSkein"],
            cSettings: cSettings + [.unsafeFlags(["-O2"])],
            linkerSettings: [.linkedLibrary("lua5.1")]),
        .target(name: "CCommit", cSettings: cSettings + [.define("SKEIN_COMMIT", to: commit)]),
        .target(
            name: "Bytes", dependencies: ["CSkein"],
            swiftSettings: pure),
        .target(
            name: "RESP", dependencies: ["Bytes"],
            swiftSettings: pure),
        .target(
            name: "Cluster", dependencies: ["Bytes"],
            swiftSettings: pure),
        .target(
            name: "Configuration", dependencies: ["Bytes"],
            swiftSettings: pure),
        .target(
            name: "Raft", dependencies: ["Bytes", deque],
            swiftSettings: pure),
        .target(
            name: "Store", dependencies: ["Cluster", "Bytes", "CSkein", deque],
            swiftSettings: pure),
        .target(
            name: "Commands", dependencies: ["RESP", "Store", "Cluster", "Bytes"],
            swiftSettings: pure),
        .target(
            name: "Scripting",
            dependencies: ["CScripting", "Commands", "RESP", "Store", "Cluster", "Bytes"],
            swiftSettings: pure),
        .target(
            name: "WAL", dependencies: ["Raft", "Bytes"],
            swiftSettings: pure),
        .target(
            name: "Snapshot", dependencies: ["CLZ4", "Raft", "Bytes"],
            swiftSettings: pure),
        .target(
            name: "PeerProtocol", dependencies: ["Raft", "Cluster", "RESP", "Bytes"],
            swiftSettings: pure),
        .target(
            name: "Replication",
            dependencies: [
                "PeerProtocol", "Scripting", "Commands", "Raft", "Store", "Cluster", "RESP",
                "Bytes",
                deque,
            ],
            swiftSettings: pure),
        .target(
            name: "Coordination",
            dependencies: [
                "Replication", "Scripting", "Commands", "Raft", "Store", "Cluster", "RESP", "Bytes",
            ],
            swiftSettings: pure),
        .target(
            name: "Engine",
            dependencies: [
                "Coordination", "Replication", "Scripting", "PeerProtocol", "Commands",
                "Configuration", "Snapshot", "WAL", "Raft", "Store", "Cluster", "RESP", "Bytes",
                deque,
            ],
            swiftSettings: pure),
        .target(
            name: "UV", dependencies: ["CLibuv", "Bytes"],
            swiftSettings: common),
        .target(
            name: "Server",
            dependencies: [
                "Engine", "Configuration", "UV", "Snapshot", "WAL", "Raft", "CSkein", "CCommit",
                "CScripting", "Bytes", logging,
            ],
            swiftSettings: common),
        .target(
            name: "Simulator",
            dependencies: [
                "Engine", "PeerProtocol", "Configuration", "Snapshot", "WAL", "Raft", "Store",
                "Cluster", "RESP", "Bytes", deque,
            ],
            swiftSettings: pure),
        .executableTarget(
            name: "skein-server", dependencies: ["Server"], swiftSettings: common),
        .executableTarget(
            name: "skein-admin", dependencies: ["Server", "Engine", arguments],
            swiftSettings: common),
        .target(name: "Skein", dependencies: client, swiftSettings: common),
        .executableTarget(
            name: "skein-sim", dependencies: ["Simulator", arguments], swiftSettings: common),
        // Real processes under faults, judged by the simulator's checkers: scripts/test torture.
        .executableTarget(
            name: "skein-torture", dependencies: ["Simulator", "TestSupport", "Bytes", arguments],
            path: "Tests/Torture", swiftSettings: common),
        // What tests of several targets need; no test itself.
        .target(name: "TestSupport", path: "Tests/TestSupport", swiftSettings: common),
        .testTarget(
            name: "BytesTests", dependencies: ["Bytes", "TestSupport"],
            swiftSettings: tests),
        .testTarget(
            name: "RESPTests", dependencies: ["RESP", "Bytes", "TestSupport"],
            swiftSettings: tests),
        .testTarget(
            name: "ClusterTests", dependencies: ["Cluster", "Bytes"],
            swiftSettings: tests),
        .testTarget(
            name: "ConfigurationTests", dependencies: ["Configuration", "Bytes"],
            swiftSettings: tests),
        .testTarget(
            name: "RaftTests", dependencies: ["Raft", "Bytes", deque],
            exclude: ["Scripts"],
            swiftSettings: common + optimized),
        .testTarget(
            name: "StoreTests", dependencies: ["Store", "Cluster", "Bytes", "TestSupport", deque],
            swiftSettings: common + optimized),
        .testTarget(
            name: "CommandsTests",
            dependencies: ["Commands", "RESP", "Store", "Cluster", "Bytes", "TestSupport"],
            swiftSettings: tests),
        .testTarget(
            name: "ScriptingTests",
            dependencies: [
                "Scripting", "CScripting", "Commands", "RESP", "Store", "Cluster", "Bytes",
                "TestSupport",
            ],
            swiftSettings: tests),
        .testTarget(
            name: "WALTests", dependencies: ["Simulator", "WAL", "Raft", "Bytes"],
            swiftSettings: tests),
        .testTarget(
            name: "SnapshotTests", dependencies: ["Simulator", "Snapshot", "Raft", "Bytes"],
            swiftSettings: tests),
        .testTarget(
            name: "PeerProtocolTests",
            dependencies: ["PeerProtocol", "Raft", "Cluster", "RESP", "Bytes"],
            swiftSettings: tests),
        .testTarget(
            name: "EngineTests",
            dependencies: [
                "Simulator", "Engine", "Replication", "PeerProtocol", "Commands", "Configuration",
                "Snapshot", "WAL", "Raft", "Store", "Cluster", "RESP", "Bytes", "TestSupport",
                deque,
            ],
            swiftSettings: tests),
        .testTarget(
            name: "UVTests", dependencies: ["UV", "Bytes"],
            swiftSettings: tests),
        .testTarget(
            name: "ServerTests",
            dependencies: [
                "Server", "Engine", "Configuration", "UV", "Snapshot", "WAL", "Raft", "Bytes",
            ],
            swiftSettings: tests),
        .testTarget(
            name: "SimulatorTests",
            dependencies: [
                "Simulator", "Engine", "PeerProtocol", "Configuration", "Snapshot", "WAL", "Raft",
                "Store", "Cluster", "RESP", "Bytes", deque,
            ],
            swiftSettings: tests),
        .testTarget(
            name: "ClientTests", dependencies: ["Skein", "TestSupport"] + client,
            swiftSettings: tests),
        .testTarget(
            name: "ProcessTests", dependencies: ["WAL", "Bytes", "TestSupport"],
            swiftSettings: tests),
    ],
    swiftLanguageModes: [.v6]
)

// The HTTP gateway is a package of its own. SKEIN_WITH_GATEWAY=1 builds it together with the client library and its tests,
// which then need not compile SwiftNIO twice.
if Context.environment["SKEIN_WITH_GATEWAY"] == "1" {
    package.dependencies.append(
        .package(url: "https://github.com/hummingbird-project/hummingbird", from: "2.20.0"))
    package.targets.append(
        .executableTarget(
            name: "skein-gateway",
            dependencies: [
                "Skein", arguments,
                // Both have a target of this name.
                .product(
                    name: "Hummingbird", package: "hummingbird",
                    moduleAliases: ["Configuration": "HummingbirdConfiguration"]),
            ],
            path: "Sources/skein-gateway", exclude: ["Package.swift"],
            swiftSettings: [
                .enableUpcomingFeature("ExistentialAny"),
                .enableUpcomingFeature("InternalImportsByDefault"),
            ]))
}

// SKEIN_ONLY leaves a part that builds in a minute: UV, the libuv wrappers and their tests, for runs
// with a sanitizer; Scripting, the Lua machine and its tests; Process, the tests that drive a finished
// binary; Client, the library; ClientTests, its tests; Store, everything that needs no SwiftNIO.
let parts: [String: Set] = [
    "UV": ["CLibuv", "CSkein", "Bytes", "UV", "UVTests"],
    "Scripting": [
        "CSkein", "CLibLua", "CScripting", "Bytes", "RESP", "Cluster", "Store", "Commands",
        "Scripting", "ScriptingTests", "TestSupport",
    ],
    "Process": ["CSkein", "Bytes", "Raft", "WAL", "TestSupport", "ProcessTests"],
    "Client": ["Skein"],
    "ClientTests": ["Skein", "skein-gateway", "ClientTests", "TestSupport"],
    "Store": Set(package.targets.map(\.name)).subtracting(["Skein", "ClientTests"]),
]
// Other packages get the library alone: the names of all other targets would have to differ from theirs.
// SwiftPM puts a dependency directly into `checkouts`, as a clone that borrows the objects of its own repository cache.
let isDependency =
    Context.packageDirectory.split(separator: "/").dropLast().last == "checkouts"
    && FileManager.default.fileExists(
        atPath: Context.packageDirectory + "/.git/objects/info/alternates")
let part = isDependency ? "Client" : Context.environment["SKEIN_ONLY"] ?? ""
if let kept = parts[part] {
    package.targets.removeAll { !kept.contains($0.name) }
    package.products.removeAll { !kept.contains($0.name == "skein" ? "skein-admin" : $0.name) }
}
