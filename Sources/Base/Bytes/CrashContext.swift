internal import CSkein

/// Tells the crash handler what this thread is applying, for the log's last line. Nothing else reads it, so the engine
/// stays deterministic.
public enum CrashContext {
    /// - Parameter index: 0 when the entry is applied.
    public static func note(entry index: UInt64, ofGroup group: UInt32) {
        skein_note_entry(group, index)
    }

    /// - Parameter position: of a command in its entry, from 1.
    public static func note(position: UInt64) { skein_note_position(position) }

    public static func note(command name: StaticString) {
        unsafe skein_note_command(name.utf8Start)
    }

    static func note(failure reason: String) { unsafe skein_note_failure(reason) }
}
