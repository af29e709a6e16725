internal import Commands

extension Geo {
    /// The geo commands, with the facts of Redis 7.4.
    static let commands: [CommandSpec] = [
        CommandSpec("geoadd", arity: -5, [.write, .denyoom], .geo, keys: .update, geoadd),
        CommandSpec("geodist", arity: -4, [.readonly], .geo, keys: .read, geodist),
        CommandSpec("geohash", arity: -2, [.readonly], .geo, keys: .read, geohash),
        CommandSpec("geopos", arity: -2, [.readonly], .geo, keys: .read, geopos),
        CommandSpec(
            "georadius", arity: -6, [.write, .denyoom, .movablekeys], .geo,
            keys: .geoRadius(options: 6), crossGroup: .combine(into: .storeOption), georadius
        ).with(.charged),
        CommandSpec("georadius_ro", arity: -6, [.readonly], .geo, keys: .read, georadiusRO),
        CommandSpec(
            "georadiusbymember", arity: -5, [.write, .denyoom, .movablekeys], .geo,
            keys: .geoRadius(options: 5), crossGroup: .combine(into: .storeOption),
            georadiusbymember
        ).with(.charged),
        CommandSpec(
            "georadiusbymember_ro", arity: -5, [.readonly], .geo, keys: .read, georadiusbymemberRO),
        CommandSpec("geosearch", arity: -7, [.readonly], .geo, keys: .read, geosearch),
        CommandSpec(
            "geosearchstore", arity: -8, [.write, .denyoom], .geo,
            keys: .two(.at(1, [.ow, .update]), .at(2, [.ro, .access])),
            crossGroup: .combine(into: .first), geosearchstore
        ).with(.charged),
    ]
}
