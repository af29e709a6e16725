# promtool test rules alerts.test.yml
# In each test, exactly the named alerts fire. Series that are not given here are missing, as on nodes that are down.
rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - name: nothing fires in a healthy cluster, not even when a leader changes and a node restarts
    interval: 1m
    input_series:
      - {series: 'up{job="skein",instance="n1"}', values: "1x90"}
      - {series: 'up{job="skein",instance="n2"}', values: "1x40 0 0 1x47"}
      - {series: 'up{job="skein",instance="n3"}', values: "1x90"}
      - {series: 'redis_up{job="skein",instance="n1"}', values: "1x90"}
      - {series: 'redis_up{job="skein",instance="n2"}', values: "1x40 stale _ 1x47"}
      - {series: 'redis_up{job="skein",instance="n3"}', values: "1x90"}
      - {series: 'redis_memory_used_bytes{job="skein",instance="n1"}', values: "80x90"}
      - {series: 'redis_memory_max_bytes{job="skein",instance="n1"}', values: "100x90"}
      - {series: 'redis_memory_used_rss_bytes{job="skein",instance="n1"}', values: "100x90"}
      - {series: 'redis_total_system_memory_bytes{job="skein",instance="n1"}', values: "400x90"}
      - {series: 'redis_connected_clients{job="skein",instance="n1"}', values: "50x90"}
      - {series: 'redis_max_clients{job="skein",instance="n1"}', values: "10000x90"}
      - {series: 'redis_rdb_last_bgsave_status{job="skein",instance="n1"}', values: "1x90"}
      - {series: 'skein_disk_free_bytes{job="skein",instance="n1"}', values: "500-0.01x90"}
      - {series: 'skein_disk_size_bytes{job="skein",instance="n1"}', values: "1000x90"}
      - {series: 'skein_disk_space{job="skein",instance="n1",state="ample"}', values: "1x90"}
      - {series: 'skein_disk_space{job="skein",instance="n1",state="low"}', values: "0x90"}
      - {series: 'skein_peer_clock_agrees{job="skein",instance="n1",peer="n2"}', values: "1x90"}
      - {series: 'etcd_server_has_leader{job="skein",instance="n1",group="1"}', values: "1x90"}
      - {series: 'etcd_server_leader_changes_seen_total{job="skein",instance="n1",group="1"}', values: "1x40 2x49"}
      - {series: 'etcd_server_proposals_failed_total{job="skein",instance="n1",group="1"}', values: "0+60x90"}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="skein",instance="n1",le="0.004"}', values: "0+100x90"}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="skein",instance="n1",le="+Inf"}', values: "0+100x90"}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="skein",instance="n1",To="n2",le="0.001"}', values: "0+800x90"}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="skein",instance="n1",To="n2",le="+Inf"}', values: "0+800x90"}
      - {series: 'skein_follower_lag_entries{job="skein",instance="n1",group="1",follower="n2"}', values: "5000x40 50000 90000 3x47"}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 38m, exp_samples: []}
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 44m, exp_samples: []}
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 89m, exp_samples: []}

  - name: a node is down, then a second one, whose gateway still replies
    interval: 1m
    input_series:
      - {series: 'up{job="skein",instance="n1"}', values: "1x40"}
      - {series: 'up{job="skein",instance="n2"}', values: "0x40"}
      - {series: 'up{job="skein",instance="n3"}', values: "1x40"}
      - {series: 'redis_up{job="skein",instance="n1"}', values: "1x40"}
      - {series: 'redis_up{job="skein",instance="n3"}', values: "1x20 0x19"}
      - {series: 'etcd_server_has_leader{job="skein",instance="n1",group="1"}', values: "1x20 0x19"}
    promql_expr_test:
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 19m
        exp_samples: [{labels: '{alertname="RedisDown",instance="n2"}', value: 1}]
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 39m
        exp_samples:
          - {labels: '{alertname="RedisDown",instance="n2"}', value: 1}
          - {labels: '{alertname="RedisDown",instance="n3"}', value: 1}
          - {labels: '{alertname="etcdInsufficientMembers"}', value: 1}
          - {labels: '{alertname="etcdNoLeader",instance="n1"}', value: 1}

  - name: one node is cut off, then groups lose their majority although most nodes are up
    interval: 1m
    input_series:
      - {series: 'etcd_server_has_leader{job="skein",instance="n1",group="0"}', values: "1x40"}
      - {series: 'etcd_server_has_leader{job="skein",instance="n2",group="0"}', values: "1x40"}
      - {series: 'skein_unavailable_groups{job="skein",instance="n1"}', values: "0x20 7x19"}
      - {series: 'skein_unavailable_groups{job="skein",instance="n2"}', values: "17x40"}
      - {series: 'skein_unavailable_groups{job="skein",instance="joining"}', values: "0x40"}
      - {series: 'skein_degraded_groups{job="skein",instance="n1"}', values: "9x40"}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 19m
        exp_samples: [{labels: '{alertname="SkeinGroupsDegraded"}', value: 1}]
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 39m
        exp_samples:
          - {labels: '{alertname="SkeinGroupsDegraded"}', value: 1}
          - {labels: '{alertname="SkeinGroupsUnavailable"}', value: 1}

  - name: an importer has died, and memory was full for a moment
    interval: 1m
    input_series:
      - {series: 'skein_writes_refused{job="skein",instance="n1",reason="import-mode"}', values: "1x10"}
      - {series: 'skein_writes_refused{job="skein",instance="n2",reason="import-mode"}', values: "1x10"}
      - {series: 'skein_writes_refused{job="skein",instance="n1",reason="memory-full"}', values: "0x4 1 0x4"}
    promql_expr_test:
      - expr: 'count by (alertname, reason) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples: [{labels: '{alertname="SkeinWritesRefused",reason="import-mode"}', value: 1}]

  - name: a disk is slow
    interval: 1m
    input_series:
      - {series: 'skein_health_warning{job="skein",instance="n1",reason="disk-slow"}', values: "1x10"}
      - {series: 'skein_health_warning{job="skein",instance="n1",reason="replicas-lagging"}', values: "0x5 1 0x4"}
    promql_expr_test:
      - expr: 'count by (alertname, reason) (ALERTS{alertstate="firing"})'
        eval_time: 6m
        exp_samples: [{labels: '{alertname="SkeinDegraded",reason="disk-slow"}', value: 1}]

  - name: no gateway replies
    interval: 1m
    input_series:
      - {series: 'up{job="skein",instance="n1"}', values: "0x10"}
      - {series: 'up{job="skein",instance="n2"}', values: "0x10"}
    alert_rule_test:
      - alertname: etcdInsufficientMembers
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: critical, job: skein}
            exp_annotations:
              summary: "Only 0 nodes of skein are up"
              description: "That is no majority: the cluster executes no writes."

  - name: a node that is short of everything
    interval: 1m
    input_series:
      - {series: 'redis_memory_used_bytes{job="skein",instance="n1"}', values: "95x60"}
      - {series: 'redis_memory_max_bytes{job="skein",instance="n1"}', values: "100x60"}
      - {series: 'redis_memory_used_bytes{job="skein",instance="n2"}', values: "10x60"}
      - {series: 'redis_memory_max_bytes{job="skein",instance="n2"}', values: "0x60"}
      - {series: 'redis_memory_used_rss_bytes{job="skein",instance="n2"}', values: "95x60"}
      - {series: 'redis_total_system_memory_bytes{job="skein",instance="n2"}', values: "100x60"}
      - {series: 'redis_connected_clients{job="skein",instance="n1"}', values: "9500x60"}
      - {series: 'redis_max_clients{job="skein",instance="n1"}', values: "10000x60"}
      - {series: 'redis_rdb_last_bgsave_status{job="skein",instance="n1"}', values: "0x60"}
      - {series: 'skein_disk_free_bytes{job="skein",instance="n1"}', values: "5x60"}
      - {series: 'skein_disk_size_bytes{job="skein",instance="n1"}', values: "100x60"}
      - {series: 'skein_disk_free_bytes{job="skein",instance="n2"}', values: "500-1x60"}
      - {series: 'skein_disk_size_bytes{job="skein",instance="n2"}', values: "1000x60"}
      - {series: 'skein_disk_space{job="skein",instance="n1",state="full"}', values: "1x60"}
      - {series: 'skein_peer_clock_agrees{job="skein",instance="n1",peer="n2"}', values: "0x60"}
    promql_expr_test:
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 59m
        exp_samples:
          - {labels: '{alertname="RedisOutOfMemory",instance="n1"}', value: 1}
          - {labels: '{alertname="RedisOutOfMemory",instance="n2"}', value: 1}
          - {labels: '{alertname="RedisTooManyConnections",instance="n1"}', value: 1}
          - {labels: '{alertname="SkeinSnapshotFailed",instance="n1"}', value: 1}
          - {labels: '{alertname="SkeinDiskNearlyFull",instance="n1"}', value: 1}
          - {labels: '{alertname="SkeinDiskNearlyFull",instance="n2"}', value: 1}
          - {labels: '{alertname="SkeinDiskFull",instance="n1"}', value: 1}
          - {labels: '{alertname="SkeinClocksDisagree",instance="n1"}', value: 1}

  - name: a cluster that is slow and unstable
    interval: 1m
    input_series:
      - {series: 'etcd_server_leader_changes_seen_total{job="skein",instance="n1",group="1"}', values: "0+1x60"}
      - {series: 'etcd_server_leader_changes_seen_total{job="skein",instance="n2",group="1"}', values: "0+1x60"}
      - {series: 'etcd_server_proposals_failed_total{job="skein",instance="n1",group="1"}', values: "0+600x60"}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="skein",instance="n1",le="1"}', values: "0+0x60"}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="skein",instance="n1",le="2"}', values: "0+10x60"}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="skein",instance="n1",le="+Inf"}', values: "0+10x60"}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="skein",instance="n1",To="n2",le="0.2"}', values: "0+0x60"}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="skein",instance="n1",To="n2",le="0.4"}', values: "0+10x60"}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="skein",instance="n1",To="n2",le="+Inf"}', values: "0+10x60"}
      - {series: 'skein_follower_lag_entries{job="skein",instance="n1",group="1",follower="n2"}', values: "20000x60"}
    promql_expr_test:
      - expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})'
        eval_time: 59m
        exp_samples:
          - {labels: '{alertname="etcdHighNumberOfLeaderChanges",severity="warning"}', value: 1}
          - {labels: '{alertname="etcdHighNumberOfFailedProposals",severity="warning"}', value: 1}
          - {labels: '{alertname="etcdHighFsyncDurations",severity="warning"}', value: 1}
          - {labels: '{alertname="etcdHighFsyncDurations",severity="critical"}', value: 1}
          - {labels: '{alertname="etcdMemberCommunicationSlow",severity="warning"}', value: 1}
          - {labels: '{alertname="SkeinFollowerLag",severity="warning"}', value: 1}

  - name: one etcd tenant grows, and another was compacted but not disarmed
    interval: 1m
    input_series:
      - {series: 'skein_etcd_size_bytes{job="skein",instance="n1",tenant="a"}', values: "90x20"}
      - {series: 'skein_etcd_quota_bytes{job="skein",instance="n1",tenant="a"}', values: "100x20"}
      - {series: 'skein_etcd_nospace{job="skein",instance="n1",tenant="a"}', values: "0x20"}
      - {series: 'skein_etcd_size_bytes{job="skein",instance="n1",tenant="b"}', values: "70x20"}
      - {series: 'skein_etcd_quota_bytes{job="skein",instance="n1",tenant="b"}', values: "100x20"}
      - {series: 'skein_etcd_nospace{job="skein",instance="n1",tenant="b"}', values: "1x20"}
      - {series: 'skein_etcd_nospace{job="skein",instance="n2",tenant="b"}', values: "1x20"}
    promql_expr_test:
      - expr: 'count by (alertname, tenant) (ALERTS{alertstate="firing"})'
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="SkeinEtcdQuotaNearlyFull",tenant="a"}', value: 1}
          - {labels: '{alertname="SkeinEtcdNoSpace",tenant="b"}', value: 1}

  - name: one archive is stalled, one fails while its cluster is idle, and one keeps up
    interval: 1m
    input_series:
      - {series: 'skein_archive_lag_seconds{job="skein-a",instance="n1"}', values: "0x20"}
      - {series: 'skein_archive_lag_seconds{job="skein-a",instance="n4"}', values: "0+60x20"}
      - {series: 'skein_archive_lag_seconds{job="skein-b",instance="n1"}', values: "0x20"}
      - {series: 'skein_archive_failing{job="skein-b",instance="n1"}', values: "1x20"}
      - {series: 'skein_archive_lag_seconds{job="skein-c",instance="n1"}', values: "2x20"}
      - {series: 'skein_archive_failing{job="skein-c",instance="n1"}', values: "0x20"}
    promql_expr_test:
      - expr: 'count by (alertname, job) (ALERTS{alertstate="firing"})'
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="SkeinArchiveLagging",job="skein-a"}', value: 1}
          - {labels: '{alertname="SkeinArchiverFailing",job="skein-b"}', value: 1}

  - name: one standby is stalled, and one keeps up
    interval: 1m
    input_series:
      - {series: 'skein_standby_lag_seconds{job="skein-a",instance="n1"}', values: "0+60x20"}
      - {series: 'skein_standby_lag_seconds{job="skein-b",instance="n1"}', values: "5x20"}
    promql_expr_test:
      - expr: 'count by (alertname, job) (ALERTS{alertstate="firing"})'
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="SkeinStandbyLagging",job="skein-a"}', value: 1}

  - name: one cluster depends on a region, and another has distant peers and has lost only read replicas
    interval: 1m
    input_series:
      - {series: 'skein_regions_at_risk{job="skein-a",instance="n1"}', values: "2x40"}
      - {series: 'skein_regions_at_risk{job="skein-a",instance="n2"}', values: "0x40"}
      - {series: 'skein_placement_policy_met{job="skein-a",instance="n1"}', values: "0x40"}
      - {series: 'skein_regions_at_risk{job="skein-b",instance="n1"}', values: "0x40"}
      - {series: 'skein_placement_policy_met{job="skein-b",instance="n1"}', values: "1x40"}
      - {series: 'skein_peer_remote{job="skein-b",instance="n1",To="n2"}', values: "1x40"}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="skein-b",instance="n1",To="n2",le="0.4"}', values: "0+10x40"}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="skein-b",instance="n1",To="n2",le="+Inf"}', values: "0+10x40"}
      - {series: 'up{job="skein-b",instance="n1"}', values: "1x40"}
      - {series: 'up{job="skein-b",instance="n2"}', values: "0x40"}
      - {series: 'redis_up{job="skein-b",instance="n1"}', values: "1x40"}
      - {series: 'skein_unavailable_groups{job="skein-b",instance="n1"}', values: "0x40"}
      - {series: 'etcd_server_has_leader{job="skein-b",instance="n1",group="0"}', values: "1x40"}
    promql_expr_test:
      - expr: 'count by (alertname, job) (ALERTS{alertstate="firing"})'
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="SkeinRegionLossNotSurvivable",job="skein-a"}', value: 1}
          - {labels: '{alertname="SkeinPlacementPolicyUnmet",job="skein-a"}', value: 1}
          - {labels: '{alertname="RedisDown",job="skein-b"}', value: 1}
