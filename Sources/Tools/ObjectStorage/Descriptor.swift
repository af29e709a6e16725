internal import Glibc

/// Blocking transfers of whole buffers, on a file or socket that the caller closes.
struct Descriptor {
    let number: Int32
    /// For messages.
    let name: String
    var isSocket = false

    func read(count: Int) throws(ObjectStoreError) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        try transfer(count, "read from") { done in
            bytes.withUnsafeMutableBytes {
                Glibc.read(number, $0.baseAddress! + done, count - done)
            }
        }
        return bytes
    }

    func write(_ bytes: [UInt8]) throws(ObjectStoreError) {
        try transfer(bytes.count, "write to") { done in
            bytes[done...].withUnsafeBytes {
                isSocket
                    ? send(number, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
                    : Glibc.write(number, $0.baseAddress, $0.count)
            }
        }
    }

    private func transfer(_ count: Int, _ action: String, step: (Int) -> Int)
        throws(ObjectStoreError)
    {
        var done = 0
        while done < count {
            let result = step(done)
            if result < 0, errno == EINTR { continue }
            guard result >= 0 else { throw ObjectStoreError(errno, action, name) }
            guard result > 0 else { throw ObjectStoreError("\(name) ended unexpectedly") }
            done += result
        }
    }
}

extension ObjectStoreError {
    /// The failure of a system call.
    init(_ code: Int32, _ action: String, _ subject: String) {
        self.init("cannot \(action) \(subject): \(String(cString: strerror(code)))")
    }
}
