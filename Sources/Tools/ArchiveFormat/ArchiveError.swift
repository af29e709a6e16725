/// Why an archive cannot be read or written.
public enum ArchiveError: Error, Equatable, Sendable, CustomStringConvertible {
    /// An object is missing, or differs from what was written. If it is a single one, the text begins with its name.
    case damaged(String)
    /// The storage failed, which says nothing about the archive's contents.
    case storage(String)
    /// The request does not fit the archive, as with a wrong key or a time in a gap.
    case refused(String)
    /// Another writer has continued the archive.
    case superseded

    public var description: String {
        switch self {
        case .damaged(let text), .storage(let text), .refused(let text): text
        case .superseded: "another archiver writes to the archive"
        }
    }
}
