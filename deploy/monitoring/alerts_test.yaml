# When each alert fires, and that it clears: promtool test rules alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 15s
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="unum",instance="a"}', values: '0x4 1x10'}
      - {series: 'up{job="unum-rollout",instance="c"}', values: '0x4 1x10'}
      - {series: 'up{job="other",instance="b"}', values: '0x14'}
    alert_rule_test:
      - eval_time: 3m
        alertname: UnumDown
        exp_alerts:
          - exp_labels: {severity: warning, job: unum, instance: a}
            exp_annotations:
              summary: "a does not answer"
              description: "The node has stopped, hangs, or is out of Prometheus' reach. Run unum status on its host."
          - exp_labels: {severity: warning, job: unum-rollout, instance: c}
            exp_annotations:
              summary: "c does not answer"
              description: "The node has stopped, hangs, or is out of Prometheus' reach. Run unum status on its host."
      - {eval_time: 8m, alertname: UnumDown, exp_alerts: []}
  # Two pods of five go, and come back. Other clusters are whole: in the same job, and with the same name elsewhere.
  - interval: 1m
    input_series:
      - {series: 'unum_cluster_info{instance="a",unum_cluster="shop"}', values: '1x9'}
      - {series: 'unum_cluster_size{instance="a"}', values: '5x9'}
      - {series: 'unum_members{instance="a",status="alive"}', values: '5 3x6 5 5'}
      - {series: 'unum_members{instance="a",status="dead"}', values: '0 2x6 0 0'}
      - {series: 'unum_cluster_info{instance="b",unum_cluster="lock"}', values: '1x9'}
      - {series: 'unum_cluster_size{instance="b"}', values: '1x9'}
      - {series: 'unum_members{instance="b",status="alive"}', values: '1x9'}
      - {series: 'unum_cluster_info{namespace="test",instance="c",unum_cluster="shop"}', values: '1x9'}
      - {series: 'unum_cluster_size{namespace="test",instance="c"}', values: '1x9'}
      - {series: 'unum_members{namespace="test",instance="c",status="alive"}', values: '1x9'}
    alert_rule_test:
      - {eval_time: 5m, alertname: UnumMembersMissing, exp_alerts: []}
      - eval_time: 6m
        alertname: UnumMembersMissing
        exp_alerts:
          - exp_labels: {severity: warning, unum_cluster: shop}
            exp_annotations:
              summary: "Cluster shop lacks 2 of its members"
              description: "They are down or unreachable. Run unum status to see which, and start them."
      - {eval_time: 8m, alertname: UnumMembersMissing, exp_alerts: []}
  # No target is known for two minutes, as after a restart of Prometheus. Then one cluster of three goes, and comes back
  # in a new pod.
  - interval: 1m
    input_series:
      - {series: 'unum_cluster_info{instance="a",unum_cluster="shop"}', values: '1 stale _ 1 stale'}
      - {series: 'unum_cluster_info{instance="new",unum_cluster="shop"}', values: '_x9 1'}
      - {series: 'unum_cluster_info{instance="b",unum_cluster="lock"}', values: '1 stale _ 1x6'}
      - {series: 'unum_cluster_info{namespace="test",instance="c",unum_cluster="shop"}', values: '1 stale _ 1x6'}
    alert_rule_test:
      - {eval_time: 2m45s, alertname: UnumClusterGone, exp_alerts: []}
      - eval_time: 7m
        alertname: UnumClusterGone
        exp_alerts:
          - exp_labels: {severity: critical, unum_cluster: shop}
            exp_annotations:
              summary: "Prometheus reaches no node of shop"
              description: >-
                They are down or unreachable: start them. If you have retired or renamed the cluster, silence this for a
                day.
      - {eval_time: 9m, alertname: UnumClusterGone, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'unum_ready{instance="a"}', values: '0x4 1x10'}
    alert_rule_test:
      - eval_time: 3m
        alertname: UnumNotReady
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "a is not ready"
              description: "Load balancers leave it out. Run unum status on its host to see why."
      - {eval_time: 8m, alertname: UnumNotReady, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'unum_alarm{instance="a",alarm="disk_failed"}', values: '1x4 0x10'}
    alert_rule_test:
      - eval_time: 0m
        alertname: UnumDiskFailed
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, alarm: disk_failed}
            exp_annotations:
              summary: "The disk of a failed or hangs"
              description: >-
                It takes no writes, but still serves reads. Run unum status on its host to see the disk's fault.
      - {eval_time: 8m, alertname: UnumDiskFailed, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'unum_alarm{instance="a",alarm="key_change_unfinished"}', values: '1x64 0x10'}
    alert_rule_test:
      - {eval_time: 59m, alertname: UnumKeyChangeUnfinished, exp_alerts: []}
      - eval_time: 60m
        alertname: UnumKeyChangeUnfinished
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, alarm: key_change_unfinished}
            exp_annotations:
              summary: "a has accepted a second key, or plain datagrams, for an hour"
              description: >-
                A change of keys is unfinished. Finish it: see "Change the key" in
                /usr/share/doc/unum/deploy/docs/Security.md.
      - {eval_time: 68m, alertname: UnumKeyChangeUnfinished, exp_alerts: []}
  # The first scrape misses a lost quorum, whose alarm is held back. The alarms of c have alerts of their own.
  - interval: 15s
    input_series:
      - {series: 'unum_alarm{instance="a",alarm="no_quorum"}', values: '0 1x7 0x10'}
      - {series: 'unum_alarm{instance="a",alarm="cut_off"}', values: '0x18'}
      - {series: 'unum_alarm{instance="b",alarm="certificate_expiring"}', values: '1x8 0x10'}
      - {series: 'unum_alarm{instance="b",alarm="clock_wrong"}', values: '1x8 0x10'}
      - {series: 'unum_alarm{instance="b",alarm="of_a_later_release"}', values: '1x8 0x10'}
      - {series: 'unum_alarm{instance="c",alarm="disk_failed"}', values: '1x18'}
      - {series: 'unum_alarm{instance="c",alarm="key_change_unfinished"}', values: '1x18'}
    alert_rule_test:
      - {eval_time: 30s, alertname: UnumAlarm, exp_alerts: []}
      - eval_time: 1m
        alertname: UnumAlarm
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, alarm: no_quorum}
            exp_annotations:
              summary: "a has the alarm no_quorum"
              description: "Run unum status on its host to see the cause and the next step."
          - exp_labels: {severity: critical, instance: b, alarm: of_a_later_release}
            exp_annotations:
              summary: "b has the alarm of_a_later_release"
              description: "Run unum status on its host to see the cause and the next step."
          - exp_labels: {severity: warning, instance: b, alarm: certificate_expiring}
            exp_annotations:
              summary: "b has the alarm certificate_expiring"
              description: "Run unum status on its host to see the cause and the next step."
          - exp_labels: {severity: warning, instance: b, alarm: clock_wrong}
            exp_annotations:
              summary: "b has the alarm clock_wrong"
              description: "Run unum status on its host to see the cause and the next step."
      - {eval_time: 3m, alertname: UnumAlarm, exp_alerts: []}
  # Two nodes lose each other. Other clusters are fine: in the same job, and with the same name elsewhere.
  - interval: 1m
    input_series:
      - {series: 'unum_members{job="unum",instance="a",status="alive"}', values: '1x11 2x2'}
      - {series: 'unum_cluster_info{job="unum",instance="a",unum_cluster="shop"}', values: '1x14'}
      - {series: 'unum_node_info{job="unum",instance="a",unum_cluster="shop",member="a"}', values: '1x14'}
      - {series: 'unum_members{job="unum",instance="b",status="alive"}', values: '1x11 2x2'}
      - {series: 'unum_cluster_info{job="unum",instance="b",unum_cluster="shop"}', values: '1x14'}
      - {series: 'unum_node_info{job="unum",instance="b",unum_cluster="shop",member="b"}', values: '1x14'}
      - {series: 'unum_members{job="unum",instance="c",status="alive"}', values: '1x14'}
      - {series: 'unum_cluster_info{job="unum",instance="c",unum_cluster="lock"}', values: '1x14'}
      - {series: 'unum_node_info{job="unum",instance="c",unum_cluster="lock",member="c"}', values: '1x14'}
      - {series: 'unum_members{job="unum-test",instance="a",status="alive"}', values: '1x14'}
      - {series: 'unum_cluster_info{job="unum-test",instance="a",unum_cluster="shop"}', values: '1x14'}
      - {series: 'unum_node_info{job="unum-test",instance="a",unum_cluster="shop",member="a"}', values: '1x14'}
      - {series: 'unum_members{job="unum",namespace="test",instance="a",status="alive"}', values: '1x14'}
      - {series: 'unum_cluster_info{job="unum",namespace="test",instance="a",unum_cluster="shop"}', values: '1x14'}
      - series: 'unum_node_info{job="unum",namespace="test",instance="a",unum_cluster="shop",member="a"}'
        values: '1x14'
      - {series: 'unum_members{job="unum",cluster="west",instance="a",status="alive"}', values: '1x14'}
      - {series: 'unum_cluster_info{job="unum",cluster="west",instance="a",unum_cluster="shop"}', values: '1x14'}
      - series: 'unum_node_info{job="unum",cluster="west",instance="a",unum_cluster="shop",member="a"}'
        values: '1x14'
      - {series: 'unum_members{job="unum",instance="b",status="dead"}', values: '1x11 0x2'}
    alert_rule_test:
      - eval_time: 10m
        alertname: UnumMembersDiffer
        exp_alerts:
          - exp_labels: {severity: critical, job: unum, instance: a, unum_cluster: shop}
            exp_annotations:
              summary: "a sees only 1 of the running nodes of shop"
              description: >-
                The cluster is split, so its nodes may serve different values. Run unum status on that host.
          - exp_labels: {severity: critical, job: unum, instance: b, unum_cluster: shop}
            exp_annotations:
              summary: "b sees only 1 of the running nodes of shop"
              description: >-
                The cluster is split, so its nodes may serve different values. Run unum status on that host.
      - {eval_time: 12m, alertname: UnumMembersDiffer, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'unum_members_convergence{instance="a",copy="behind"}', values: '1x4 0x10'}
    alert_rule_test:
      - eval_time: 3m
        alertname: UnumCopiesBehind
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, copy: behind}
            exp_annotations:
              summary: "1 members have held an older value than a for a minute"
              description: "Writes do not reach them. Run unum status on that host to see which they are."
      - {eval_time: 8m, alertname: UnumCopiesBehind, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'unum_overwritten_writes_total{instance="a"}', values: '0 0 1x30'}
    alert_rule_test:
      - eval_time: 5m
        alertname: UnumWritesOverwritten
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "Writes on a were overwritten"
              description: >-
                They lost to earlier writes. Check the clocks of all nodes, and run unum history to see which were lost.
      - {eval_time: 20m, alertname: UnumWritesOverwritten, exp_alerts: []}
  # One cluster is in trouble. In the other, many nodes count the same few suspicions.
  - interval: 1m
    input_series:
      - {series: 'unum_suspicions_total{instance="c"}', values: '0+1x35'}
      - {series: 'unum_cluster_info{instance="c",unum_cluster="lock"}', values: '1x35'}
      - {series: 'unum_suspicions_total{instance="d"}', values: '0+1x35'}
      - {series: 'unum_cluster_info{instance="d",unum_cluster="lock"}', values: '1x35'}
      - {series: 'unum_suspicions_total{instance="e"}', values: '0+1x35'}
      - {series: 'unum_cluster_info{instance="e",unum_cluster="lock"}', values: '1x35'}
      - {series: 'unum_cluster_info{instance="a",unum_cluster="shop"}', values: '1x35'}
      - {series: 'unum_cluster_info{instance="b",unum_cluster="shop"}', values: '1x35'}
      - {series: 'unum_suspicions_total{instance="a"}', values: '0+6x15 90x20'}
      - {series: 'unum_suspicions_total{instance="b"}', values: '0+6x15 90x20'}
    alert_rule_test:
      - eval_time: 12m
        alertname: UnumSuspicions
        exp_alerts:
          - exp_labels: {severity: warning, unum_cluster: shop}
            exp_annotations:
              summary: "6 times a minute, a member seems to be down in shop"
              description: >-
                Datagrams are lost, or hosts are overloaded. Check the hosts whose unum_local_health is above 0.
      - {eval_time: 25m, alertname: UnumSuspicions, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'unum_messages_dropped_total{instance="a",reason="flood"}', values: '0+600x15 9000x20'}
    alert_rule_test:
      - eval_time: 12m
        alertname: UnumDatagramsRefused
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, reason: flood}
            exp_annotations:
              summary: "a refuses 10 datagrams a second: flood"
              description: >-
                Look up that reason under "Datagrams are dropped" in /usr/share/doc/unum/deploy/docs/Troubleshooting.md.
      - {eval_time: 25m, alertname: UnumDatagramsRefused, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'unum_http_connections{instance="a"}', values: '1000x4 30x10'}
      - {series: 'unum_http_connections_limit{instance="a"}', values: '1024x20'}
    alert_rule_test:
      - eval_time: 3m
        alertname: UnumConnectionsNearLimit
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "a has nearly all of its HTTP connections open"
              description: "At the limit, it closes idle ones. Run ss -tn on its host to see which client holds them."
      - {eval_time: 8m, alertname: UnumConnectionsNearLimit, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'unum_disk_fsync_seconds_sum{instance="a"}', values: '0+60x15 900+1x20'}
      - {series: 'unum_disk_fsync_seconds_count{instance="a"}', values: '0+600x40'}
    alert_rule_test:
      - eval_time: 12m
        alertname: UnumDiskSlow
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "Each write on a waits 100ms for the disk"
              description: "The disk is slow or busy. Move the node's data directory to a faster one."
      - {eval_time: 25m, alertname: UnumDiskSlow, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'unum_members_clock_ahead{instance="a"}', values: '1x4 0x10'}
    alert_rule_test:
      - eval_time: 1m
        alertname: UnumClocksDiffer
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "The clocks of 1 members are days ahead of that of a"
              description: >-
                Run date on each host, and correct the wrong clock. After a clock was five days ahead, this alert lasts
                three more days.
      - {eval_time: 8m, alertname: UnumClocksDiffer, exp_alerts: []}
  # The disk of b hangs for a while, and two nodes say so. Another cluster has a healthy voter of that name.
  - interval: 1m
    input_series:
      - {series: 'unum_cluster_info{instance="a",unum_cluster="shop"}', values: '1x14'}
      - {series: 'unum_cluster_info{instance="d",unum_cluster="shop"}', values: '1x14'}
      - {series: 'unum_cluster_info{instance="e",unum_cluster="lock"}', values: '1x14'}
      - {series: 'unum_voter_state{instance="e",voter="b",state="disk_hung"}', values: '0x14'}
      - {series: 'unum_voter_state{instance="a",voter="a",state="voting"}', values: '1x14'}
      - {series: 'unum_voter_state{instance="a",voter="b",state="voting"}', values: '0x4 1x10'}
      - {series: 'unum_voter_state{instance="a",voter="b",state="disk_hung"}', values: '1x4 0x10'}
      - {series: 'unum_voter_state{instance="d",voter="b",state="disk_hung"}', values: '1x4 0x10'}
    alert_rule_test:
      - eval_time: 3m
        alertname: UnumVoterCannotVote
        exp_alerts:
          - exp_labels: {severity: warning, unum_cluster: shop, voter: b, state: disk_hung}
            exp_annotations:
              summary: "Voter b of shop cannot vote: disk_hung"
              description: "Writes need a majority of the voters. Run unum status on that voter's host."
      - {eval_time: 8m, alertname: UnumVoterCannotVote, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'unum_members{instance="a",status="alive"}', values: '3x20'}
      - {series: 'unum_members{instance="a",status="suspect"}', values: '1x20'}
      - {series: 'unum_members{instance="a",status="dead"}', values: '2x20'}
      - {series: 'unum_cluster_size{instance="a"}', values: '3x12 4x7'}
    alert_rule_test:
      - eval_time: 11m
        alertname: UnumSizeTooSmall
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "a sees 4 members, which is more than the cluster's size"
              description: "Both sides of a partition may confirm a majority. Raise CLUSTER_SIZE on all nodes."
      - {eval_time: 15m, alertname: UnumSizeTooSmall, exp_alerts: []}
  # After an outage, a cluster starts over in a new pod, until somebody writes. Another cluster keeps its value.
  - interval: 1m
    input_series:
      - {series: 'unum_generation{instance="a"}', values: '7 7 stale'}
      - {series: 'unum_ready{instance="a"}', values: '1 1 stale'}
      - {series: 'unum_cluster_info{instance="a",unum_cluster="shop"}', values: '1 1 stale'}
      - {series: 'unum_generation{instance="new"}', values: '_x90 0x4 1800000000000000'}
      - {series: 'unum_ready{instance="new"}', values: '_x90 1x5'}
      - {series: 'unum_alarm{instance="new",alarm="cut_off"}', values: '_x90 0x5'}
      - {series: 'unum_cluster_info{instance="new",unum_cluster="shop"}', values: '_x90 1x5'}
      - {series: 'unum_generation{instance="b"}', values: '9x95'}
      - {series: 'unum_ready{instance="b"}', values: '1x95'}
      - {series: 'unum_cluster_info{instance="b",unum_cluster="lock"}', values: '1x95'}
    alert_rule_test:
      - {eval_time: 8m, alertname: UnumValueLost, exp_alerts: []}
      - eval_time: 91m
        alertname: UnumValueLost
        exp_alerts:
          - exp_labels: {severity: critical, unum_cluster: shop}
            exp_annotations:
              summary: "Cluster shop has lost its value"
              description: >-
                Its nodes have started over without their data, or with old data. Follow "Restore a backup" in
                /usr/share/doc/unum/deploy/docs/Runbooks.md.
      - {eval_time: 95m, alertname: UnumValueLost, exp_alerts: []}
  # One node starts over, while the other keeps the value.
  - interval: 1m
    input_series:
      - {series: 'unum_generation{instance="a"}', values: '7x9'}
      - {series: 'unum_ready{instance="a"}', values: '1x9'}
      - {series: 'unum_cluster_info{instance="a",unum_cluster="shop"}', values: '1x9'}
      - {series: 'unum_generation{instance="b"}', values: '7 7 0x7'}
      - {series: 'unum_ready{instance="b"}', values: '1x9'}
      - {series: 'unum_cluster_info{instance="b",unum_cluster="shop"}', values: '1x9'}
    alert_rule_test:
      - {eval_time: 8m, alertname: UnumValueLost, exp_alerts: []}
  # The only node with the latest write cannot be scraped.
  - interval: 1m
    input_series:
      - {series: 'unum_generation{instance="a"}', values: '7 7 stale'}
      - {series: 'unum_ready{instance="a"}', values: '1 1 stale'}
      - {series: 'unum_cluster_info{instance="a",unum_cluster="shop"}', values: '1 1 stale'}
      - {series: 'unum_generation{instance="b"}', values: '6x9'}
      - {series: 'unum_ready{instance="b"}', values: '1x9'}
      - {series: 'unum_cluster_info{instance="b",unum_cluster="shop"}', values: '1x9'}
    alert_rule_test:
      - {eval_time: 8m, alertname: UnumValueLost, exp_alerts: []}
  # At first only the majority can be scraped, and then only a cut-off node that is behind.
  - interval: 1m
    input_series:
      - {series: 'unum_generation{instance="a"}', values: '7 7 stale'}
      - {series: 'unum_ready{instance="a"}', values: '1 1 stale'}
      - {series: 'unum_cluster_info{instance="a",unum_cluster="shop"}', values: '1 1 stale'}
      - {series: 'unum_generation{instance="b"}', values: '_x3 6x6'}
      - {series: 'unum_ready{instance="b"}', values: '_x3 1x6'}
      - {series: 'unum_alarm{instance="b",alarm="cut_off"}', values: '_x3 1x6'}
      - {series: 'unum_cluster_info{instance="b",unum_cluster="shop"}', values: '_x3 1x6'}
    alert_rule_test:
      - {eval_time: 8m, alertname: UnumValueLost, exp_alerts: []}
  # One node restarts and waits for the other, which cannot be scraped.
  - interval: 1m
    input_series:
      - {series: 'unum_generation{instance="a"}', values: '7 7 stale'}
      - {series: 'unum_ready{instance="a"}', values: '1 1 stale'}
      - {series: 'unum_cluster_info{instance="a",unum_cluster="shop"}', values: '1 1 stale'}
      - {series: 'unum_generation{instance="b"}', values: '7 7 0x7'}
      - {series: 'unum_ready{instance="b"}', values: '1 1 0x7'}
      - {series: 'unum_cluster_info{instance="b",unum_cluster="shop"}', values: '1x9'}
    alert_rule_test:
      - {eval_time: 8m, alertname: UnumValueLost, exp_alerts: []}
