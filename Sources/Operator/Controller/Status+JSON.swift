internal import JSONCoding
internal import Kubernetes
internal import Reconciliation

extension Status {
    init(_ json: JSON) {
        self.init()
        observedGeneration = json["observedGeneration"].integer ?? 0
        clusterID = json["clusterID"].string
        if case .bool(true) = json["sourceIgnored"] { sourceIgnored = true }
        replicas = json["replicas"].integer ?? 0
        readyReplicas = json["readyReplicas"].integer ?? 0
        health = Health(rawValue: json["health"].plain) ?? .unknown
        version = json["version"].plain
        members = json["members"].elements.map {
            MemberStatus(name: $0["name"].plain, state: $0["state"].plain)
        }
        archiveLag = json["archiveLag"].string
        lastBackup = json["lastBackup"].time
        volumeBytes = json["volumeBytes"].integer
        standby = json["standby"].string
        disruption = Disruption(json["disruption"])
        for (name, setting) in json["settings"].fields {
            settings[name] = Setting(
                value: setting["value"].plain, effective: setting["effective"].string,
                refusal: setting["refusal"].string)
        }
        conditions = json["conditions"].elements.compactMap(Condition.init)
    }

    /// A merge patch: what is absent is null.
    func patch(from old: Status) -> JSON {
        let names = Set(settings.keys).union(old.settings.keys)
        return [
            "observedGeneration": JSON(observedGeneration), "clusterID": JSON(clusterID),
            "sourceIgnored": sourceIgnored ? .bool(true) : .null,
            "replicas": JSON(replicas), "readyReplicas": JSON(readyReplicas),
            "health": .string(health.rawValue), "version": .string(version),
            "members": .array(
                members.map { ["name": .string($0.name), "state": .string($0.state)] }),
            "archiveLag": JSON(archiveLag), "lastBackup": JSON(time: lastBackup),
            "volumeBytes": JSON(volumeBytes),
            "standby": JSON(standby), "disruption": disruption?.json ?? .null,
            "settings": .object(names.map { ($0, settings[$0]?.json ?? .null) }),
            "conditions": .array(conditions.map { $0.json(generation: observedGeneration) }),
        ]
    }
}

extension Setting {
    fileprivate var json: JSON {
        ["value": .string(value), "effective": JSON(effective), "refusal": JSON(refusal)]
    }
}

extension Disruption {
    fileprivate init?(_ json: JSON) {
        guard let kind = Kind(rawValue: json["kind"].plain), let ordinal = json["ordinal"].integer,
            Spec.ordinals.contains(ordinal)
        else { return nil }
        self.init(kind: kind, ordinal: ordinal, uid: json["uid"].plain)
    }

    fileprivate var json: JSON {
        ["kind": .string(kind.rawValue), "ordinal": .integer(ordinal), "uid": .string(uid)]
    }
}

extension Condition {
    fileprivate init?(_ json: JSON) {
        guard let type = Kind(rawValue: json["type"].plain) else { return nil }
        self.init(
            type: type, status: json["status"].plain == "True", reason: json["reason"].plain,
            message: json["message"].plain, lastTransitionTime: json["lastTransitionTime"].time ?? 0
        )
    }

    fileprivate func json(generation: Int) -> JSON {
        [
            "type": .string(type.rawValue), "status": status ? "True" : "False",
            "reason": .string(reason), "message": .string(message),
            "observedGeneration": .integer(generation),
            "lastTransitionTime": JSON(time: lastTransitionTime),
        ]
    }
}
