import Hummingbird

/// Serves only at the addresses of `--bind`.
///
/// SwiftNIO's socket for `::` takes the connections to all IPv4 addresses, too, and no other socket can share the port.
struct AddressGuard: RouterMiddleware {
    let addresses: [String]

    /// The addresses to listen on.
    static func sockets(for addresses: [String]) -> [String] {
        addresses.contains("::") ? addresses.filter { $0.contains(":") } : addresses
    }

    func handle(
        _ request: Request, context: RequestInfo,
        next: (Request, RequestInfo) async throws -> Response
    ) async throws -> Response {
        let prefix = "::ffff:"
        if addresses.contains("::"), !addresses.contains("0.0.0.0"),
            let address = context.local?.ipAddress, address.hasPrefix(prefix),
            !addresses.contains(String(address.dropFirst(prefix.count)))
        {
            throw Failure(
                .forbidden, "this gateway does not serve \(address.dropFirst(prefix.count))")
        }
        return try await next(request, context)
    }
}
