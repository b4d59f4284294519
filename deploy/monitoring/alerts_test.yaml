# When each alert fires, and that it clears: promtool test rules alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m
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
          - exp_labels: {job: unum, instance: a}
            exp_annotations:
              summary: "a does not answer"
              description: >-
                Its process ended or hangs, or its machine is gone. The others keep the value and take writes.
          - exp_labels: {job: unum-rollout, instance: c}
            exp_annotations:
              summary: "c does not answer"
              description: >-
                Its process ended or hangs, or its machine is gone. The others keep the value and take writes.
      - {eval_time: 8m, alertname: UnumDown, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'unum_ready{instance="a"}', values: '0x4 1x10'}
    alert_rule_test:
      - eval_time: 3m
        alertname: UnumNotReady
        exp_alerts:
          - exp_labels: {instance: a}
            exp_annotations:
              summary: "a is not ready"
              description: "Ask its /readyz for the reason. It answers /get only if it holds a value."
      - {eval_time: 8m, alertname: UnumNotReady, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'unum_disk_failed{instance="a"}', values: '1x4 0x10'}
    alert_rule_test:
      - eval_time: 1m
        alertname: UnumDiskFailed
        exp_alerts:
          - exp_labels: {instance: a}
            exp_annotations:
              summary: "The disk of a failed or hangs"
              description: >-
                It takes no writes; reads and gossip continue. Repair the disk. After an error, restart the node too;
                a disk that only hangs is used again as soon as it answers.
      - {eval_time: 8m, alertname: UnumDiskFailed, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'unum_advertised_address_unreachable{instance="a"}', values: '1x4 0x10'}
    alert_rule_test:
      - eval_time: 3m
        alertname: UnumAddressRefused
        exp_alerts:
          - exp_labels: {instance: a}
            exp_annotations:
              summary: "Members cannot reach a at its advertised address"
              description: "Set ADVERTISE_ADDR to an address that leads to it."
      - {eval_time: 8m, alertname: UnumAddressRefused, exp_alerts: []}
  # Two nodes lose each other. Other clusters are fine: in the same job, and with the same name elsewhere.
  - interval: 1m
    input_series:
      - {series: 'unum_members{job="unum",instance="a",status="alive"}', values: '1x4 2x10'}
      - {series: 'unum_cluster_info{job="unum",instance="a",unum_cluster="shop"}', values: '1x14'}
      - {series: 'unum_members{job="unum",instance="b",status="alive"}', values: '1x4 2x10'}
      - {series: 'unum_cluster_info{job="unum",instance="b",unum_cluster="shop"}', values: '1x14'}
      - {series: 'unum_members{job="unum",instance="c",status="alive"}', values: '1x14'}
      - {series: 'unum_cluster_info{job="unum",instance="c",unum_cluster="lock"}', values: '1x14'}
      - {series: 'unum_members{job="unum-test",instance="a",status="alive"}', values: '1x14'}
      - {series: 'unum_cluster_info{job="unum-test",instance="a",unum_cluster="shop"}', values: '1x14'}
      - {series: 'unum_members{job="unum",namespace="test",instance="a",status="alive"}', values: '1x14'}
      - {series: 'unum_cluster_info{job="unum",namespace="test",instance="a",unum_cluster="shop"}', values: '1x14'}
      - {series: 'unum_members{job="unum",cluster="west",instance="a",status="alive"}', values: '1x14'}
      - {series: 'unum_cluster_info{job="unum",cluster="west",instance="a",unum_cluster="shop"}', values: '1x14'}
      - {series: 'unum_members{job="unum",instance="b",status="dead"}', values: '1x4 0x10'}
    alert_rule_test:
      - eval_time: 3m
        alertname: UnumMembersDiffer
        exp_alerts:
          - exp_labels: {job: unum, unum_cluster: shop}
            exp_annotations:
              summary: "Some nodes of shop do not see each other"
              description: "Compare their /members: some cannot reach others, or have other keys."
      - {eval_time: 8m, alertname: UnumMembersDiffer, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'unum_members_convergence{instance="a",copy="behind"}', values: '1x4 0x10'}
    alert_rule_test:
      - eval_time: 3m
        alertname: UnumCopiesBehind
        exp_alerts:
          - exp_labels: {instance: a, copy: behind}
            exp_annotations:
              summary: "1 members have held an older value than a for a minute"
              description: "Writes usually arrive within milliseconds. Look for lost datagrams, or another --initial."
      - {eval_time: 8m, alertname: UnumCopiesBehind, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'unum_overwritten_writes_total{instance="a"}', values: '0 0 1x30'}
    alert_rule_test:
      - eval_time: 5m
        alertname: UnumWritesOverwritten
        exp_alerts:
          - exp_labels: {instance: a}
            exp_annotations:
              summary: "Writes on a gave way to concurrent ones"
              description: >-
                Its log names them. Clients that write at the same time need ?seen=, or a database with
                transactions.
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
          - exp_labels: {unum_cluster: shop}
            exp_annotations:
              summary: "6 suspicions a minute in shop"
              description: >-
                Datagrams get lost, or machines are too busy. unum_local_health tells which nodes doubt
                themselves.
      - {eval_time: 25m, alertname: UnumSuspicions, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'unum_messages_dropped_total{instance="a",reason="flood"}', values: '0+600x15 9000x20'}
    alert_rule_test:
      - eval_time: 12m
        alertname: UnumDatagramsRefused
        exp_alerts:
          - exp_labels: {instance: a, reason: flood}
            exp_annotations:
              summary: "a refuses 10 datagrams a second: flood"
              description: "A non-member, a faulty peer, or another version. See deploy/docs/Troubleshooting.md."
      - {eval_time: 25m, alertname: UnumDatagramsRefused, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'unum_http_connections{instance="a"}', values: '1000x4 30x10'}
      - {series: 'unum_http_connections_limit{instance="a"}', values: '1024x20'}
    alert_rule_test:
      - eval_time: 3m
        alertname: UnumConnectionsNearLimit
        exp_alerts:
          - exp_labels: {instance: a}
            exp_annotations:
              summary: "a has nearly all of its HTTP connections open"
              description: >-
                Soon it closes the oldest silent ones to make room. Look for a client that leaks
                connections.
      - {eval_time: 8m, alertname: UnumConnectionsNearLimit, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'unum_disk_fsync_seconds_sum{instance="a"}', values: '0+60x15 900+1x20'}
      - {series: 'unum_disk_fsync_seconds_count{instance="a"}', values: '0+600x40'}
    alert_rule_test:
      - eval_time: 12m
        alertname: UnumDiskSlow
        exp_alerts:
          - exp_labels: {instance: a}
            exp_annotations:
              summary: "Each write on a waits 100ms for the disk"
              description: "Give it a disk with less to do."
      - {eval_time: 25m, alertname: UnumDiskSlow, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'unum_members_clock_ahead{instance="a"}', values: '1x4 0x10'}
    alert_rule_test:
      - eval_time: 1m
        alertname: UnumClocksDiffer
        exp_alerts:
          - exp_labels: {instance: a}
            exp_annotations:
              summary: "The clocks of 1 members are days ahead of that of a"
              description: >-
                Set the clocks right. No restart is needed. The alert for a clock that was five days ahead
                ends three days later.
      - {eval_time: 8m, alertname: UnumClocksDiffer, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'unum_replays_total{instance="a",outcome="different"}', values: '0 0 1x90'}
    alert_rule_test:
      - eval_time: 5m
        alertname: UnumReplayDiffers
        exp_alerts:
          - exp_labels: {instance: a, outcome: different}
            exp_annotations:
              summary: "A replay on a ended in a different state from the node"
              description: "This is a bug in Unum. Please report it, with what /trace says."
      - {eval_time: 80m, alertname: UnumReplayDiffers, exp_alerts: []}
  # Of three voters one is away, then two, and then all are back, but hold an older value than was shown.
  - interval: 1m
    input_series:
      - {series: 'unum_voters{instance="a"}', values: '3x20'}
      - {series: 'unum_voters_active{instance="a"}', values: '2x4 1x4 3x10'}
      - {series: 'unum_consensus_failing{instance="a"}', values: '0x4 1x9 0x5'}
    alert_rule_test:
      - {eval_time: 4m, alertname: UnumMajorityLost, exp_alerts: []}
      - eval_time: 8m
        alertname: UnumMajorityLost
        exp_alerts:
          - exp_labels: {instance: a}
            exp_annotations:
              summary: "a reaches no majority of voters that can vote"
              description: "It refuses writes, but answers /get. Its /members says why each voter cannot vote."
      - {eval_time: 8m, alertname: UnumConsensusFailing, exp_alerts: []}
      - {eval_time: 13m, alertname: UnumMajorityLost, exp_alerts: []}
      - eval_time: 13m
        alertname: UnumConsensusFailing
        exp_alerts:
          - exp_labels: {instance: a}
            exp_annotations:
              summary: "a reaches a majority of the voters, but cannot write"
              description: >-
                Its log says why: its disk has no seat yet, or a voter's disk was restored from a copy.
      - {eval_time: 18m, alertname: UnumConsensusFailing, exp_alerts: []}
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
          - exp_labels: {unum_cluster: shop, voter: b, state: disk_hung}
            exp_annotations:
              summary: "Voter b of shop cannot vote: disk_hung"
              description: "At least one node sees it so. deploy/docs/Voters.md says what to do for each state."
      - {eval_time: 8m, alertname: UnumVoterCannotVote, exp_alerts: []}
  - interval: 1m
    input_series:
      # a lasts 40 minutes, and is renewed after 35. b and c are years old, with 13 and 15 days left.
      - {series: 'unum_certificate_start_timestamp_seconds{instance="a"}', values: '0x34 2100x10'}
      - {series: 'unum_certificate_expiry_timestamp_seconds{instance="a"}', values: '2400x34 4500x10'}
      - {series: 'unum_certificate_start_timestamp_seconds{instance="b"}', values: '-99000000x10'}
      - {series: 'unum_certificate_expiry_timestamp_seconds{instance="b"}', values: '1123200x10'}
      - {series: 'unum_certificate_start_timestamp_seconds{instance="c"}', values: '-99000000x10'}
      - {series: 'unum_certificate_expiry_timestamp_seconds{instance="c"}', values: '1296000x10'}
    alert_rule_test:
      - eval_time: 5m
        alertname: UnumCertificateExpiring
        exp_alerts:
          - exp_labels: {instance: b}
            exp_annotations:
              summary: "The certificate of b expires soon, or has expired"
              description: "Renew its files. If they are new already, the node's log says why it keeps the old ones."
      - {eval_time: 28m, alertname: UnumCertificateExpiring, exp_alerts: []}
      - eval_time: 33m
        alertname: UnumCertificateExpiring
        exp_alerts:
          - exp_labels: {instance: a}
            exp_annotations:
              summary: "The certificate of a expires soon, or has expired"
              description: "Renew its files. If they are new already, the node's log says why it keeps the old ones."
      - {eval_time: 38m, alertname: UnumCertificateExpiring, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'unum_members{instance="a",status="alive"}', values: '3x20'}
      - {series: 'unum_members{instance="a",status="suspect"}', values: '1x20'}
      - {series: 'unum_members{instance="a",status="dead"}', values: '2x20'}
      - {series: 'unum_cluster_size{instance="a"}', values: '3x12 4x7'}
      - {series: 'unum_secrets_refused{instance="a",file="tokens"}', values: '1x4 0x15'}
    alert_rule_test:
      - eval_time: 11m
        alertname: UnumSizeTooSmall
        exp_alerts:
          - exp_labels: {instance: a}
            exp_annotations:
              summary: "a sees 4 members, which is more than the cluster's size"
              description: "Both sides of a partition may confirm a majority. Raise CLUSTER_SIZE on all nodes."
      - {eval_time: 15m, alertname: UnumSizeTooSmall, exp_alerts: []}
      - eval_time: 3m
        alertname: UnumSecretsRefused
        exp_alerts:
          - exp_labels: {instance: a, file: tokens}
            exp_annotations:
              summary: "a has refused its new tokens"
              description: "It keeps the old ones, so a token that you removed still works. Its log says why."
      - {eval_time: 8m, alertname: UnumSecretsRefused, exp_alerts: []}
