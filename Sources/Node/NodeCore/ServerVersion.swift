/// The Redis version that clients compare, and Skein's own. Both are defined only here.
public enum ServerVersion {
    /// The Redis version whose commands and options Skein has.
    public static let redis = "8.0.0"
    public static let skein = "0.2.0"
}
