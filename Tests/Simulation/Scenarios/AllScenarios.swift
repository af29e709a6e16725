public import Simulator

extension Scenario {
    /// All scenarios, in the order in which they are listed and run.
    public static let all: [Scenario] =
        readScenarios + leaseScenarios + forwardingScenarios + largeReplyScenarios
        + clientMemoryScenarios + allocationScenarios + partnerScenarios + regionOutageScenarios
        + nearReadScenarios + trafficScenarios
        + durabilityScenarios + snapshotScenarios + membershipScenarios + rolledBackScenarios
        + livenessScenarios + electionScenarios + logScenarios + relaxedScenarios
        + overtakingScenarios + turnScenarios + clockScenarios + dateScenarios + graphScenarios
        + promiseScenarios + roundScenarios
        + blockingScenarios + messageScenarios + splitScenarios + balanceScenarios
        + moveScenarios + placementScenarios + automaticSplitScenarios + witnessScenarios
        + transactionScenarios + quiescenceScenarios + splitOutageScenarios + affinityScenarios
        + documentScenarios + searchScenarios + streamScenarios
        + smallDiskScenarios + backlogScenarios + spreadScenarios
        + importScenarios + applyScenarios + readerScenarios + mergeScenarios
        + mergeStorageScenarios
        + mergeStepScenarios + mergeClientScenarios + mergeLateClientScenarios
        + mergeCapacityScenarios + mergeProgressScenarios + policyScenarios
        + unloggedReadScenarios + trackingScenarios + changeScenarios + evictionScenarios
        + tieringScenarios + pairScenarios + etcdScenarios + copysetScenarios + cutScenarios
        + archiveFeedScenarios + cloneScenarios + pipelineScenarios + isolationScenarios
        + repairScenarios
}
