internal import Bytes
internal import Commands
internal import RESP
internal import Store

// Arithmetic on the values of a hash.
extension Hashes {
    static func hincrby(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let increment = context.integer(request, 3),
            let hash = context.hashOrNew(request[1])
        else { return }
        let old = hash.withValue(of: request[2]) { IntegerText.parse($0) } ?? .some(0)
        guard let old else {
            return context.reply.error("ERR hash value is not an integer")
        }
        let (sum, overflow) = old.addingReportingOverflow(increment)
        guard !overflow else {
            return context.reply.error(ErrorText.overflow)
        }
        var text = ByteBuffer()
        text.append(decimal: sum)
        _ = hash.set(
            request[2], text.readable, keepsTime: true, limits: context.keyspace.limits)
        context.note(.hash, "hincrby", request[1])
        context.reply.integer(sum)
    }

    static func hincrbyfloat(_ context: inout CommandContext, _ request: borrowing Request) {
        guard let increment = FloatText.parseLongDouble(request[3]) else {
            return context.reply.error(ErrorText.notAFloat)
        }
        guard increment.isFinite else {
            return context.reply.error("ERR value is NaN or Infinity")
        }
        guard let hash = context.hashOrNew(request[1]) else { return }
        let old = hash.withValue(of: request[2]) { FloatText.parseLongDouble($0) } ?? .some(0)
        guard let old else {
            return context.reply.error("ERR hash value is not a float")
        }
        let sum = old + increment
        guard sum.isFinite else {
            return context.reply.error("ERR increment would produce NaN or Infinity")
        }
        var text = ByteBuffer()
        LongDoubleText.append(sum, to: &text)
        _ = hash.set(
            request[2], text.readable, keepsTime: true, limits: context.keyspace.limits)
        context.note(.hash, "hincrbyfloat", request[1])
        context.reply.bulk(text.readable)
    }
}
