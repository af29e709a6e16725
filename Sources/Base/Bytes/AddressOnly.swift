internal import Synchronization

/// A field that forces the noncopyable struct around it to stay in memory: the compiler treats that
/// struct as *address-only*, and never as a value made of its fields.
///
/// It only reduces build time. For other structs, the checks of noncopyable values (Swift 6.3.1,
/// `BorrowToDestructure`) examine every stored field, including nested ones, at every use in every
/// block. A node's state has hundreds of fields: the front end needed 134 s for the engine, and 36
/// s with this field in six structs. Use it in large structs that own state, never in small values
/// or values that belong in registers.
public struct AddressOnly: ~Copyable, Sendable {
    /// `Atomic` is the standard library's smallest address-only type. Never read.
    private let byte = Atomic<UInt8>(0)

    public init() {}
}
