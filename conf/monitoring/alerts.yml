# Alerts for Prometheus. Those that the mixins of redis_exporter and etcd have, too, have their names there.
# docs/operating/monitoring.md says what to do about each.
groups:
  - name: skein-nodes
    rules:
      - alert: RedisDown
        expr: redis_up{job=~".*skein.*"} == 0 or up{job=~".*skein.*"} == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is down"
          description: "The node or its HTTP gateway has not replied for five minutes."

      - alert: RedisOutOfMemory
        expr: |
          (
            redis_memory_used_bytes{job=~".*skein.*"} / (redis_memory_max_bytes{job=~".*skein.*"} > 0)
              or
            redis_memory_used_rss_bytes{job=~".*skein.*"} / redis_total_system_memory_bytes{job=~".*skein.*"}
          ) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory"
          description: "At 100 % of maxmemory, commands that add data fail with -OOM."

      - alert: RedisTooManyConnections
        expr: redis_connected_clients{job=~".*skein.*"} / redis_max_clients{job=~".*skein.*"} > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of the clients that it accepts"
          description: "Further clients will be refused."

      - alert: SkeinSnapshotFailed
        expr: redis_rdb_last_bgsave_status{job=~".*skein.*"} == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write snapshots"
          description: "Its log grows until one succeeds. The node's log says why: snapshot-failed."

      - alert: SkeinDiskNearlyFull
        expr: |
          skein_disk_free_bytes{job=~".*skein.*"} / skein_disk_size_bytes{job=~".*skein.*"} < 0.1
            or
          predict_linear(skein_disk_free_bytes{job=~".*skein.*"}[6h], 24 * 3600) < 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full"
          description: "Less than a tenth is free, or the rest will be used up within a day."

      - alert: SkeinDiskFull
        expr: skein_disk_space{job=~".*skein.*", state!="ample"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no space for its log"
          description: "When a majority has none, commands that add data fail with -MISCONF."

      - alert: SkeinClocksDisagree
        expr: skein_peer_clock_agrees{job=~".*skein.*"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.peer }} disagrees with that of {{ $labels.instance }}"
          description: "Reads take longer without the leader's lease, and keys may expire at the wrong time."

  - name: skein-consensus
    rules:
      # Nodes whose gateway does not reply count as members that are down. They may have only read replicas, so a node that
      # sees all groups serve overrules the count.
      - alert: etcdInsufficientMembers
        expr: |
          (
            sum without (instance) (redis_up{job=~".*skein.*"})
              or
            0 * sum without (instance) (up{job=~".*skein.*"})
          ) < (count without (instance) (up{job=~".*skein.*"}) + 1) / 2
            unless
          min without (instance) (
            skein_unavailable_groups{job=~".*skein.*"} and on (job, instance) etcd_server_has_leader{group="0"} == 1
          ) == 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "Only {{ $value }} nodes of {{ $labels.job }} are up"
          description: "That is no majority: the cluster executes no writes."

      # By the node that sees the fewest: one that is cut off sees them all. Nodes that wait to join have no group 0.
      - alert: SkeinGroupsUnavailable
        expr: |
          min without (instance) (
            skein_unavailable_groups{job=~".*skein.*"} and on (job, instance) etcd_server_has_leader{group="0"}
          ) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} groups of {{ $labels.job }} are unavailable"
          description: "Commands on their keys get -CLUSTERDOWN, though the nodes may be ready. Run 'skein status'."

      - alert: SkeinGroupsDegraded
        expr: max without (instance) (skein_degraded_groups{job=~".*skein.*"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} groups of {{ $labels.job }} lack a replica"
          description: "The next failure may make them unavailable. Run 'skein status'."

      - alert: SkeinWritesRefused
        expr: max without (instance) (skein_writes_refused{job=~".*skein.*"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} refuses writes: {{ $labels.reason }}"
          description: "Reads may still work. 'skein status' names the nodes and the remedy."

      # The reasons that are left out have alerts of their own.
      - alert: SkeinDegraded
        expr: skein_health_warning{job=~".*skein.*", reason!~"disk-low|policy-unmet|region-at-risk|archive-.*|standby-lagging"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports {{ $labels.reason }}"
          description: "'skein status' names the cause and the next step."

      - alert: etcdNoLeader
        expr: etcd_server_has_leader{job=~".*skein.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader of group {{ $labels.group }}"
          description: "Its clients get -CLUSTERDOWN."

      - alert: etcdHighNumberOfLeaderChanges
        expr: max without (instance) (increase(etcd_server_leader_changes_seen_total{job=~".*skein.*"}[15m])) >= 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} of {{ $labels.job }} changed its leader {{ $value | humanize }} times"
          description: "Look for slow disks, busy machines and a slow network."

      - alert: etcdHighNumberOfFailedProposals
        expr: rate(etcd_server_proposals_failed_total{job=~".*skein.*"}[15m]) > 5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} writes per second fail at {{ $labels.instance }}"
          description: "They got no reply from the leader of group {{ $labels.group }} within request-timeout."

      - alert: etcdHighFsyncDurations
        expr: |
          histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*skein.*"}[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations: &fsync
          summary: "The disk of {{ $labels.instance }} is slow"
          description: "One in a hundred syncs of the log takes {{ $value | humanizeDuration }} or longer."

      - alert: etcdHighFsyncDurations
        expr: |
          histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*skein.*"}[5m])) > 1
        for: 10m
        labels: {severity: critical}
        annotations: *fsync

      - alert: etcdMemberCommunicationSlow
        expr: |
          histogram_quantile(0.99, rate(etcd_network_peer_round_trip_time_seconds_bucket{job=~".*skein.*"}[5m])) > 0.15
            unless skein_peer_remote{job=~".*skein.*"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.To }} replies slowly to {{ $labels.instance }}"
          description: "One in a hundred heartbeats takes {{ $value | humanizeDuration }} or longer."

      - alert: SkeinFollowerLag
        expr: min_over_time(skein_follower_lag_entries{job=~".*skein.*"}[5m]) > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.follower }} is {{ $value | humanize }} entries behind in group {{ $labels.group }}"
          description: "It cannot take over, and the cluster has one copy less."

  - name: skein-regions
    rules:
      # Only a group's leader knows which voters lag.
      - alert: SkeinRegionLossNotSurvivable
        expr: max by (job) (skein_regions_at_risk{job=~".*skein.*"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} would not survive the loss of a region"
          description: "Its policy is 'survive region'. 'skein status' names the region and the reason."

      - alert: SkeinPlacementPolicyUnmet
        expr: min by (job) (skein_placement_policy_met{job=~".*skein.*"}) == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} does not meet its placement policy"
          description: "Nodes are missing, or replicas are still moving. Run 'skein status'."

  - name: skein-archive
    rules:
      - alert: SkeinArchiveLagging
        expr: max without (instance) (skein_archive_lag_seconds{job=~".*skein.*"}) > 60
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The archive of {{ $labels.job }} lags by {{ $value | humanizeDuration }}"
          description: "Newer writes cannot be restored. 'skein status' says why."

      - alert: SkeinArchiverFailing
        expr: max without (instance) (skein_archive_failing{job=~".*skein.*"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The archiver of {{ $labels.job }} fails"
          description: "'skein status' shows its error."

      - alert: SkeinStandbyLagging
        expr: min without (instance) (skein_standby_lag_seconds{job=~".*skein.*"}) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The standby {{ $labels.job }} lags by {{ $value | humanizeDuration }}"
          description: "Its reads are old, and a promotion may lose that much. 'skein status' says why."

  - name: skein-etcd-tenants
    rules:
      - alert: SkeinEtcdQuotaNearlyFull
        expr: |
          max by (job, tenant) (skein_etcd_size_bytes{job=~".*skein.*"} / skein_etcd_quota_bytes{job=~".*skein.*"}) > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The etcd tenant {{ $labels.tenant }} uses {{ $value | humanizePercentage }} of its quota"
          description: "History counts until it is compacted. At the quota, the tenant refuses puts."

      - alert: SkeinEtcdNoSpace
        expr: max by (job, tenant) (skein_etcd_nospace{job=~".*skein.*"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The etcd tenant {{ $labels.tenant }} has exceeded its quota"
          description: "It refuses puts and new leases until its alarm is disarmed."
