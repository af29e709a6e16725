internal import Bytes
public import RESP

/// Names a SKEIN.ONCE whose command is executed before it is logged, so that its reply can be recorded then.
public struct OnceRequest {
    let session: [UInt8]
    let sequence: UInt64
    let digest: UInt64

    /// Nil if the request has no valid sequence.
    public init?(_ request: Request, isTransaction: Bool, database: Int) {
        guard let sequence = OnceCall.sequence(of: request) else { return nil }
        let command = OnceCall.command(of: request)
        let first = isTransaction ? LoggedTransaction.firstCommand(of: command) : 1
        session = request[1].copied
        self.sequence = sequence
        digest = OnceCall.digest(of: command, from: first, database: database)
    }

    func encode(into bytes: inout ByteBuffer) {
        bytes.append(lengthPrefixed: session.span)
        bytes.append(varint: sequence)
        bytes.append(littleEndian: digest)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        session = try reader.readLengthPrefixed().copied
        sequence = try reader.readVarint()
        digest = try reader.read()
        guard sequence > 0, sequence < OnceCall.sequenceMax else { throw .invalid("sequence") }
    }
}
