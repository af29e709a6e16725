internal import Bytes
internal import PeerProtocol
internal import Replication

/// Rolling upgrades. Some nodes restart with a newer version while faults happen; in the end an
/// operator upgrades the others one by one.
///
/// Both are the same program, of which one claims to speak a next version. This tests what two
/// releases have to get right: they can talk to each other, the cluster version rises once all
/// members speak it and never earlier, and no node is lost on the way.
extension Simulation {
    var newVersion: UInt32 { Hello.versions.upperBound + 1 }

    /// Called before a process starts.
    func considerUpgrade(_ number: Int) {
        let node = nodes[number]
        if node.life == 0, let version = options.version { node.version = version }
        guard options.mixesVersions, node.version < newVersion else { return }
        if node.life == 0 {
            // A spare may join when the cluster no longer speaks the old version.
            if absent.contains(number) || faultRandom.happens(0.3) {
                node.version = newVersion
            }
        } else if node.isToBeUpgraded || phase == .safety && faultRandom.happens(0.2) {
            node.version = newVersion
            counts.add(.upgraded)
            trace.record(.phase, at: now, who: number, text: "is upgraded")
        }
    }

    /// Called after every turn.
    func watchVersions(_ process: SimulatedProcess, of number: Int) {
        if process.clusterVersion ?? .max < ReplyConfirmation.since { hasDroppedLongReplies = true }
        guard options.mixesVersions else { return }
        if !process.hasMetOtherVersion,
            process.peerVersions.contains(where: { $0 != nodes[number].version })
        {
            process.hasMetOtherVersion = true
            counts.add(.versionsMixed)
        }
        guard process.clusterVersion == newVersion, !hasRaisedVersion else { return }
        hasRaisedVersion = true
        counts.add(.versionRaised)
        for other in presentNodes where nodes[other].version < newVersion {
            fail("versions", "the cluster's version has risen, and node \(other) is an old one")
        }
    }

    /// Upgrades spares that have become too old to join, as
    /// their operators would after reading why they are refused.
    func upgradeNewcomers() {
        guard options.mixesVersions, hasRaisedVersion else { return }
        for number in absent.sorted()
        where nodes[number].isUp && nodes[number].version < newVersion {
            nodes[number].isToBeUpgraded = true
            askToEnd(number)
        }
    }

    /// Upgrades the remaining nodes one by one, each with a clean shutdown. Then the cluster must
    /// switch to the new version.
    /// - Returns: false if a violation was found.
    func finishUpgrade() -> Bool {
        guard options.mixesVersions else { return true }
        for number in presentNodes where nodes[number].version < newVersion {
            nodes[number].isToBeUpgraded = true
            let life = nodes[number].life
            while foundSoFar.isEmpty, nodes[number].life == life, nodes[number].isUp {
                askToEnd(number)
                advance(by: .milliseconds(5))
            }
            let isBack = advance(inSteps: .milliseconds(5), within: options.healing) {
                nodes[number].life > life && isReady([number])
            }
            guard foundSoFar.isEmpty else { return false }
            guard isBack else {
                complainAboutLiveness("node \(number) is not back after its upgrade")
                return false
            }
        }
        let hasRisen = advance(inSteps: .milliseconds(20), within: options.healing) {
            presentNodes.allSatisfy { nodes[$0].process?.clusterVersion == newVersion }
        }
        guard foundSoFar.isEmpty else { return false }
        guard hasRisen else {
            let versions = presentNodes.map {
                "n\($0) speaks \(nodes[$0].version) and its peers \(nodes[$0].process?.peerVersions ?? [])"
            }
            complainAboutLiveness(
                "all nodes are upgraded, and the cluster's version does not rise: \(versions.joined(separator: ", "))"
            )
            return false
        }
        return true
    }
}
