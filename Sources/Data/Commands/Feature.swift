public import RESP
public import Store

/// A set of commands, with the value types and the state that they need: Redis's families, JSON, search and so on.
///
/// The core imports no feature. It knows them only through this protocol, and through those that higher layers refine it
/// with: `NamespaceFeature` for access control, and `NodeFeature` for work on the client's node.
public protocol Feature: SendableMetatype {
    /// Each container comes right before its subcommands.
    static var commands: [CommandSpec] { get }
    /// For COMMAND DOCS: lines of `@group`, or of `name syntax: summary`. HELP subcommands are left out.
    static var documentation: String { get }
    /// The name of the Redis module that it stands for, which client libraries look for, and that module's ACL category.
    static var module: (name: String, category: CommandCategories)? { get }
    static var valueTypes: [CompositeType] { get }
    static var parts: [any StatePart] { get }

    /// `CommandContext.requestValues` for its commands with `CommandTraits.loadsOwnValues`. By default nothing is loaded.
    static func requestValues(
        of request: Request, _ context: borrowing CommandContext, in database: Int
    ) -> Int
    /// Replies to `SKEIN.FEED verb`. Returns false if the verb is not one of its own.
    static func feed(_ verb: String, _ context: inout CommandContext) -> Bool
}

extension Feature {
    public static var module: (name: String, category: CommandCategories)? { nil }
    public static var valueTypes: [CompositeType] { [] }
    public static var parts: [any StatePart] { [] }

    public static func requestValues(
        of request: Request, _ context: borrowing CommandContext, in database: Int
    ) -> Int { 0 }
    public static func feed(_ verb: String, _ context: inout CommandContext) -> Bool { false }
}

/// Defined by the target `FeatureRegistry`, on which every program must depend. Leaving this to the linker keeps the command
/// table a constant: no program or test can use it before the features are registered.
@_silgen_name("skein_registered_features")
private func registeredFeatures() -> [any Feature.Type]

extension CommandTable {
    /// The features of this program.
    public static let features = registeredFeatures()

    fileprivate static let valueTypes = features.flatMap { $0.valueTypes }
    fileprivate static let featuresByID = features.flatMap {
        repeatElement($0, count: $0.commands.count)
    }
}

extension CommandSpec {
    /// The feature that defines it.
    public var feature: any Feature.Type { CommandTable.featuresByID[id] }
}

extension Extensions {
    /// The value types of all features, without their parts.
    public static var standardTypes: Extensions { Extensions(valueTypes: CommandTable.valueTypes) }

    /// The value types and new parts of all features.
    public static var standard: Extensions {
        Extensions(
            valueTypes: CommandTable.valueTypes, parts: CommandTable.features.flatMap { $0.parts })
    }
}
