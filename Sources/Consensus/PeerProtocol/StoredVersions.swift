/// The cluster versions of the data directories, backups and archives that a program opens.
///
/// This range is wider than `Hello.versions`: a program opens what any release has stored, but runs only beside the release
/// before it. A cluster that was stored at an older version stays at that version until all its members are up. Until then its
/// nodes apply entries by the rules of the stored version, and talk to each other in the oldest version that they speak.
public enum StoredVersions {
    /// The cluster version of Skein 0.1.
    public static let oldest: UInt32 = 6

    /// The versions that a program opens if it speaks `spoken` with its peers.
    public static func range(
        speaking spoken: ClosedRange<UInt32> = Hello.versions
    ) -> ClosedRange<UInt32> {
        min(oldest, spoken.lowerBound)...spoken.upperBound
    }
}
