internal import Protos
internal import RPC
internal import Skein
internal import SwiftProtobuf

/// A call whose caller is authenticated. Each continuation runs only while the call lasts, and ends the call by throwing.
struct Context {
    /// The fields include the revision and the term.
    typealias Continuation = (ResponseHeader, Fields) throws -> Void

    let call: Call
    let session: Session

    var tenant: Tenant { session.tenant }

    /// Sends a command of the tenant's group.
    func send(_ command: NodeCommand, on lane: Session.Lane, then next: @escaping Continuation) {
        session.send(command, on: lane) { resume(with: $0, next) }
    }

    /// Sends a command that claims the user's rights, to guard the keys of a lease.
    func send(
        on lane: Session.Lane, claiming command: @escaping (Rights) -> NodeCommand,
        then next: @escaping Continuation
    ) {
        session.send(on: lane, claiming: command) { resume(with: $0, next) }
    }

    func resume(with result: Result<Reply, Status>, _ next: Continuation) {
        call.attempt {
            if case .failure(.invalidToken) = result, call.isStreaming, session.hasExpired {
                throw Status.tokenExpired
            }
            let (header, fields) = try tenant.read(result)
            try next(header, fields)
        }
    }

    /// Continues when the caller has read enough of the stream.
    func whenWritable(_ next: @escaping () throws -> Void) throws {
        guard !call.hasEnded else { return }
        guard !call.isWritable else { return try next() }
        call.onWritable = {
            call.onWritable = nil
            try next()
        }
    }

    func reply(only header: ResponseHeader) {
        call.reply(HeaderResponse.with { $0.header = header })
    }
}

extension Session {
    /// Sends a command that depends on the user's rights. If it is denied, and they have changed, it is sent once more.
    ///
    /// - Parameter isDenial: whether a reply that is no error denies a part of the command.
    func send(
        on lane: Lane, claiming command: @escaping (Rights) -> NodeCommand,
        isDenial: @escaping (Reply) -> Bool = { _ in false },
        _ completion: @escaping NodeConnection.Completion
    ) {
        func refresh(after denial: (rights: Rights, result: Result<Reply, Status>)?) {
            send(tenant.command("RIGHTS"), on: .read) { [self] result in
                do {
                    let current = try Rights(Fields(result.get()))
                    rights = current
                    if let denial, denial.rights == current { return completion(denial.result) }
                    send(command(current), on: lane, completion)
                } catch { completion(.failure(Status(error))) }
            }
        }
        guard let known = rights else { return refresh(after: nil) }
        send(command(known), on: lane) { result in
            switch result {
            case .failure(.denied): refresh(after: (known, result))
            case .success(let reply) where isDenial(reply): refresh(after: (known, result))
            default: completion(result)
            }
        }
    }
}
