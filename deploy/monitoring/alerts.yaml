# Alerts for Prometheus. `alerts_test.yaml` shows for each when it fires, and that it clears.
#
# Each alert waits longer than a self-healing fault lasts: a node starts within a few seconds, and a death is known
# after two.
#
# Alerts that compare nodes take the name of their cluster from `unum_cluster_info`. Clusters of one name are kept apart
# by the targets' labels `job`, `namespace` and `cluster` (of Kubernetes), where they have them.
groups:
  - name: unum
    rules:
      - alert: UnumDown
        # A node that is down has no metrics, so the name of its job must begin with `unum`.
        expr: up{job=~"unum.*"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "The node has stopped, hangs, or is out of Prometheus' reach. Run unum status on its host."
      - alert: UnumMembersMissing
        # A pod that is gone is no target, so it is not down. The node that sees most members decides.
        expr: >-
          min by (cluster, job, namespace, unum_cluster) (
          (unum_cluster_size - sum without (status) (unum_members{status=~"alive|suspect"}))
          * ignoring (unum_cluster) group_left (unum_cluster) unum_cluster_info) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.unum_cluster }} lacks {{ $value }} of its members"
          description: "They are down or unreachable. Run unum status to see which, and start them."
      # One series for each cluster, so that the next rule need not read a day of every node's samples.
      - record: unum_cluster:nodes:count
        expr: count by (cluster, job, namespace, unum_cluster) (unum_cluster_info)
      - alert: UnumClusterGone
        # `absent` would miss one cluster among several.
        expr: max_over_time(unum_cluster:nodes:count[24h]) unless unum_cluster:nodes:count
        # After its own restart, Prometheus must first find and scrape its targets.
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus reaches no node of {{ $labels.unum_cluster }}"
          description: >-
            They are down or unreachable: start them. If you have retired or renamed the cluster, silence this for a
            day.
      # A node that restarts is not ready until it has the cluster's value, so it counts in neither of the next rules.
      - record: unum_cluster:generation:min
        expr: >-
          min by (cluster, job, namespace, unum_cluster) ((unum_generation and unum_ready == 1)
          * ignoring (unum_cluster) group_left (unum_cluster) unum_cluster_info)
      - alert: UnumValueLost
        # Every node is behind a generation that all had reached. A comparison with the greatest earlier generation
        # would also fire when the only node that has it cannot be scraped. A cut-off node may merely be behind.
        expr: >-
          max by (cluster, job, namespace, unum_cluster) ((unum_generation and unum_ready == 1
          unless ignoring (alarm) unum_alarm{alarm="cut_off"} > 0)
          * ignoring (unum_cluster) group_left (unum_cluster) unum_cluster_info)
          < max_over_time(unum_cluster:generation:min[24h])
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.unum_cluster }} has lost its value"
          description: >-
            Its nodes have started over without their data, or with old data. Follow "Restore a backup" in
            /usr/share/doc/unum/deploy/docs/Runbooks.md.
      - alert: UnumNotReady
        expr: unum_ready == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: "Load balancers leave it out. Run unum status on its host to see why."
      - alert: UnumDiskFailed
        expr: unum_alarm{alarm="disk_failed"} == 1
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} failed or hangs"
          description: >-
            It takes no writes, but still serves reads. Run unum status on its host to see the disk's fault.
      - alert: UnumKeyChangeUnfinished
        expr: unum_alarm{alarm="key_change_unfinished"} == 1
        # Each change of keys raises this alarm for as long as its three steps take.
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has accepted a second key, or plain datagrams, for an hour"
          description: >-
            A change of keys is unfinished. Finish it: see "Change the key" in
            /usr/share/doc/unum/deploy/docs/Security.md.
      - alert: UnumAlarm
        # All other alarms, including those of later releases.
        expr: unum_alarm{alarm!~"disk_failed|key_change_unfinished"} == 1
        # A node holds some alarms back for five seconds, and the alert should fire within a minute of the fault.
        for: 45s
        labels:
          # With these alarms, clients are usually still served. An unknown alarm counts as critical.
          severity: >-
            {{ if match "certificate_expiring|secrets_refused|disk_degraded|gossip_blocked|clock_wrong"
            $labels.alarm -}}
            warning{{ else }}critical{{ end }}
        annotations:
          summary: "{{ $labels.instance }} has the alarm {{ $labels.alarm }}"
          description: "Run unum status on its host to see the cause and the next step."
      - alert: UnumMembersDiffer
        # A node that lists fewer members than Prometheus can scrape of its cluster is in a partition.
        # Comparing the nodes' lists with each other would miss a partition into two halves, whose lists are equally
        # long. In a rollout some node is always one short, so each node has its own alert. New targets do not count,
        # because Prometheus still shows the pods that they replace. A job may have several targets for one node.
        expr: >-
          sum without (status) (unum_members{status=~"alive|suspect"})
          * ignoring (unum_cluster) group_left (unum_cluster) unum_cluster_info
          < on (cluster, job, namespace, unum_cluster) group_left ()
          count by (cluster, job, namespace, unum_cluster) (
          group by (cluster, job, namespace, unum_cluster, member, address) (
          unum_node_info and unum_node_info offset 5m))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} sees only {{ $value }} of the running nodes of {{ $labels.unum_cluster }}"
          description: "The cluster is split, so its nodes may serve different values. Run unum status on that host."
      - alert: UnumSizeTooSmall
        expr: sum without (status) (unum_members{status=~"alive|suspect"}) > unum_cluster_size
        # A rollout may add a node for a few minutes.
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} sees {{ $value }} members, which is more than the cluster's size"
          description: "Both sides of a partition may confirm a majority. Raise CLUSTER_SIZE on all nodes."
      - alert: UnumVoterCannotVote
        # Writes may still work, but the next fault stops them. All nodes report each voter, and one alert is enough.
        expr: >-
          max by (cluster, job, namespace, unum_cluster, voter, state) (unum_voter_state{state!="voting"}
          * ignoring (unum_cluster, voter, state) group_left (unum_cluster) unum_cluster_info) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Voter {{ $labels.voter }} of {{ $labels.unum_cluster }} cannot vote: {{ $labels.state }}"
          description: "Writes need a majority of the voters. Run unum status on that voter's host."
      - alert: UnumCopiesBehind
        expr: unum_members_convergence{copy="behind"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} members have held an older value than {{ $labels.instance }} for a minute"
          description: "Writes do not reach them. Run unum status on that host to see which they are."
      - alert: UnumWritesOverwritten
        expr: increase(unum_overwritten_writes_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Writes on {{ $labels.instance }} were overwritten"
          description: >-
            They lost to earlier writes. Check the clocks of all nodes, and run unum history to see which were lost.
      - alert: UnumSuspicions
        # Every node counts each suspicion, so the average counts it once, in a cluster of any size. A member that dies
        # raises one. More than two a minute mean that the network or the machines are in trouble.
        expr: >-
          avg by (cluster, job, namespace, unum_cluster) (rate(unum_suspicions_total[5m])
          * ignoring (unum_cluster) group_left (unum_cluster) unum_cluster_info) * 60 > 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} times a minute, a member seems to be down in {{ $labels.unum_cluster }}"
          description: >-
            Datagrams are lost, or hosts are overloaded. Check the hosts whose unum_local_health is above 0.
      - alert: UnumDatagramsRefused
        expr: rate(unum_messages_dropped_total[5m]) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses {{ $value | humanize }} datagrams a second: {{ $labels.reason }}"
          description: >-
            Look up that reason under "Datagrams are dropped" in /usr/share/doc/unum/deploy/docs/Troubleshooting.md.
      - alert: UnumConnectionsNearLimit
        expr: unum_http_connections > 0.9 * unum_http_connections_limit
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has nearly all of its HTTP connections open"
          description: "At the limit, it closes idle ones. Run ss -tn on its host to see which client holds them."
      - alert: UnumDiskSlow
        expr: rate(unum_disk_fsync_seconds_sum[5m]) / rate(unum_disk_fsync_seconds_count[5m]) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Each write on {{ $labels.instance }} waits {{ $value | humanizeDuration }} for the disk"
          description: "The disk is slow or busy. Move the node's data directory to a faster one."
      - alert: UnumClocksDiffer
        expr: unum_members_clock_ahead > 0
        labels: {severity: warning}
        annotations:
          summary: "The clocks of {{ $value }} members are days ahead of that of {{ $labels.instance }}"
          description: >-
            Run date on each host, and correct the wrong clock. After a clock was five days ahead, this alert lasts
            three more days.
