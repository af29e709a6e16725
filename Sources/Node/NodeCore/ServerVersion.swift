/// The Redis version that clients compare, and Skein's own. Both are defined only here.
public enum ServerVersion {
    /// The Redis version whose behaviour Skein follows.
    public static let redis = "7.0.15"
    public static let skein = "0.1.0"
}
