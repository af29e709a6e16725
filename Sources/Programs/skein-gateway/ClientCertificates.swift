import GatewayCore
import HTTPTypes
import Hummingbird
import NIOSSL

/// Applies `tls-auth-clients` and `tls-auth-clients-user` to the gateway's callers. The handshake has verified their certificates.
struct ClientCertificates: RouterMiddleware {
    private let areRequired, nameUsers: Bool

    init(_ options: TLSOptions) { (areRequired, nameUsers) = options.callers }

    func handle(
        _ request: Request, context: RequestInfo,
        next: (Request, RequestInfo) async throws -> Response
    ) async throws -> Response {
        if areRequired, !Routes.probes.contains(request.uri.path),
            await certificate(of: Caller.current) == nil
        {
            throw Failure(.forbidden, "a client certificate is required (tls-auth-clients)")
        }
        return try await next(request, context)
    }

    /// The user that the caller's certificate names, if any.
    func user(of caller: Caller?) async -> [UInt8]? {
        nameUsers ? await certificate(of: caller)?.commonName : nil
    }

    private func certificate(of caller: Caller?) async -> NIOSSLCertificate? {
        try? await caller?.channel.nioSSL_peerCertificate().get()
    }
}
