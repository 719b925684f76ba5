# Alert rules for Prometheus. Add this file to `rule_files`, and scrape every node of a cluster in the job `quipu`.
# For another name, replace job="quipu". For several clusters, give each its own job and write job=~"quipu.*".
# The thresholds are starting points. The annotation `action` of each alert says what to do, and `health` names the
# codes of `quipu cluster health` that it stands for.
groups:
  - name: quipu-cluster
    rules:
      - alert: QuipuNodeDown
        expr: up{job="quipu"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          health: broker_unreachable
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          action: >-
            Read the node's log, and start the node if it has stopped. If it does not start, run `quipu doctor
            --local` with its settings.

      - alert: QuipuNodeNotReady
        expr: quipu_ready{job="quipu"} == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} runs, but is not ready."
          action: >-
            Read the reasons at /health/ready of the node. While its replicas are catching up, stop no other
            broker.

      - alert: QuipuNoActiveController
        expr: sum by (job) (kafka_controller_kafkacontroller_activecontrollercount{job="quipu"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          health: quorum_unknown
          summary: "The cluster has no active controller, so no leader can be elected."
          action: >-
            Start the voters that `quipu cluster health` names. If a majority of them is lost for good,
            recover the quorum as docs/guides/repairing.md describes.

      - alert: QuipuBrokerFenced
        expr: sum by (job) (kafka_controller_kafkacontroller_fencedbrokercount{job="quipu"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          health: broker_missing
          summary: "Fenced brokers: {{ $value }}."
          action: >-
            Run `quipu cluster health` to find the brokers, and check their processes, disks and links. If a
            broker is gone for good, reassign its replicas and unregister it.

  - name: quipu-partitions
    rules:
      - alert: QuipuPartitionsOffline
        expr: sum by (job) (kafka_controller_kafkacontroller_offlinepartitionscount{job="quipu"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          health: topic_error no_leader
          summary: "{{ $value }} partitions have no leader, and cannot be read or written."
          action: >-
            Start the brokers that `quipu cluster health` and the controller's log name. Run `quipu cluster
            elect --unclean` only if they cannot return, because it can lose records.

      - alert: QuipuPartitionsUnderMinIsr
        expr: kafka_server_replicamanager_underminisrpartitioncount{job="quipu"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          health: under_min_isr
          summary: "{{ $value }} partitions that {{ $labels.instance }} leads refuse writes with acks=all."
          action: >-
            Bring back the replicas that `quipu cluster health` names. Stop no other broker. Do not lower
            min.insync.replicas while health reports damaged records.

      - alert: QuipuPartitionsUnderReplicated
        expr: kafka_server_replicamanager_underreplicatedpartitions{job="quipu"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          health: under_replicated
          summary: "{{ $value }} partitions that {{ $labels.instance }} leads have a replica out of sync."
          action: >-
            Run `quipu cluster health`, and check the disk and the links of the follower that it names. If a
            reassignment is under way, check its throttle.

      - alert: QuipuReplicasOffline
        expr: kafka_server_replicamanager_offlinereplicacount{job="quipu"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} are offline."
          action: >-
            Run `quipu cluster health` for the reason, and delete no files: the replica may be the only copy
            of some records. If no replica is intact, follow docs/guides/repairing.md.

      - alert: QuipuUncleanElection
        expr: increase(kafka_controller_controllerstats_uncleanleaderelections_total{job="quipu"}[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "A replica that may lack committed records has become a leader."
          action: >-
            `quipu cluster health` names the partition: tell the owners of its topic. Replicas that return
            keep the lost records in .diverged files.

  - name: quipu-disks
    rules:
      - alert: QuipuDiskStalled
        expr: quipu_disk_stalled{job="quipu"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          health: disk_stalled
          summary: "The disk of {{ $labels.instance }} completes no writes."
          action: >-
            Check the device and the kernel's log. Other brokers take over, and this one returns by itself
            once its disk works. A restart does not help.

      - alert: QuipuLogsFailing
        expr: quipu_failing_logs{job="quipu"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          health: log_failing
          summary: "{{ $labels.instance }} keeps failing to read or write {{ $value }} logs."
          action: >-
            Read the error in the broker's log. If it has no file descriptors left, raise `ulimit -n`.
            Otherwise check the disk.

      - alert: QuipuLogDirOffline
        expr: quipu_offline_log_dirs{job="quipu"} > 0
        labels: {severity: critical}
        annotations:
          health: log_dir_offline
          summary: "{{ $labels.instance }} has {{ $value }} log directories offline."
          action: >-
            Run `quipu cluster health` for the directory and the reason. Repair or mount its disk and restart
            the broker, or replace the disk and start it once with --replaced-log-dir.

      - alert: QuipuDiskAlmostFull
        expr: quipu_disk_free_bytes{job="quipu"} / quipu_disk_size_bytes{job="quipu"} < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk left."
          action: >-
            Grow the volume, lower retention.ms or retention.bytes with `quipu topic alter`, or move replicas
            with `quipu cluster reassign`. Below quipu.disk.reserve.bytes, writes are refused.

  - name: quipu-clients
    rules:
      - alert: QuipuConsumerGroupStuck
        expr: >-
          sum by (job, consumergroup, topic) (kafka_consumergroup_lag_sum{job="quipu"}) > 0
          and
          sum by (job, consumergroup, topic) (changes(kafka_consumergroup_current_offset_sum{job="quipu"}[5m])) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.consumergroup }} is {{ $value }} records behind in {{ $labels.topic }}, and does not advance."
          action: >-
            Run `quipu group describe GROUP --history` to see its members and rebalances. If it reads with
            read_committed, look for an open transaction with `quipu txn list --longer-than 60`.

      - alert: QuipuCertificateExpiresSoon
        expr: quipu_certificate_days_left{job="quipu"} < 14
        labels: {severity: warning}
        annotations:
          summary: "The certificate of listener {{ $labels.listener }} on {{ $labels.instance }} has less than 14 days left."
          action: >-
            Replace the keystore's file; no restart is needed. The listener `peer` is the port for other
            nodes. With an expired certificate, the node is not ready.

      - alert: QuipuConnectionsRefused
        expr: rate(quipu_connections_refused_total{job="quipu"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses connections at a limit."
          action: >-
            Find the address and the limit in the broker's log. Repair a client that leaks connections, or
            raise max.connections.per.ip, max.connections or `ulimit -n`.

      - alert: QuipuLoginsFailing
        expr: rate(quipu_logins_failed_total{job="quipu"}[5m]) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "TLS handshakes or SASL logins keep failing at {{ $labels.instance }}."
          action: >-
            Find the addresses in the broker's log. Correct the credentials of your own clients, and limit
            others with the quota connection_creation_rate.

      - alert: QuipuMetricsDropped
        expr: quipu_metrics_dropped_series{job="quipu"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} leaves {{ $value }} series out of /metrics."
          action: >-
            Raise quipu.metrics.max.series. Until then, figures of some topics, groups or partitions are
            missing.

  - name: quipu-health
    rules:
      - alert: QuipuDiskFull
        expr: quipu_problems{job="quipu",code="disk_full"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          health: disk_full
          summary: "A disk is below quipu.disk.reserve.bytes ({{ $labels.instance }})."
          action: >-
            Free some space, delete topics or shorten their retention. `quipu cluster health` has the details.

      - alert: QuipuBrokerCutOff
        expr: quipu_problems{job="quipu",code="broker_cut_off"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          health: broker_cut_off
          summary: "No controller answers a broker ({{ $labels.instance }})."
          action: >-
            Check the network between the broker and the voters. `quipu cluster health` has the details.

      - alert: QuipuLinkDown
        expr: quipu_problems{job="quipu",code="link_down"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          health: link_down
          summary: "Two running brokers do not reach each other ({{ $labels.instance }})."
          action: >-
            Check the network between the two, and their peer addresses. `quipu cluster health` has the details.

      - alert: QuipuLogDamaged
        expr: quipu_problems{job="quipu",code="log_damaged"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          health: log_damaged
          summary: "A log has damaged records ({{ $labels.instance }})."
          action: >-
            Let its other replicas run, so that it is copied again. Without any, restore or salvage it. `quipu
            cluster health` has the details.

      - alert: QuipuDamageFound
        expr: increase(quipu_damage_found_total{job="quipu"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A broker has found damaged records on its disk ({{ $labels.instance }})."
          action: >-
            The broker copies the log from another replica by itself. Its log names the partition. Check the disk,
            and replace it if this happens again.

      - alert: QuipuRecordsLost
        expr: quipu_problems{job="quipu",code="records_lost"} > 0
        labels: {severity: critical}
        annotations:
          health: records_lost
          summary: "Acknowledged records are lost, or may be ({{ $labels.instance }})."
          action: >-
            `quipu cluster health` has the details. Repeat the lost writes, and run `quipu cluster acknowledge-losses`.

      - alert: QuipuLeaderLacksRecords
        expr: quipu_problems{job="quipu",code="leader_lacks_records"} > 0
        labels: {severity: critical}
        annotations:
          health: leader_lacks_records
          summary: "A replica has committed records that its leader lacks ({{ $labels.instance }})."
          action: >-
            Save the directory of that replica before anything else. `quipu cluster health` has the details.

      - alert: QuipuLogsSetAside
        expr: quipu_problems{job="quipu",code="logs_set_aside"} > 0
        labels: {severity: critical}
        annotations:
          health: logs_set_aside
          summary: "Logs that may be the only copy are set aside ({{ $labels.instance }})."
          action: >-
            Read them with `quipu log print`, and then remove them with `quipu log remove`. `quipu cluster health`
            has the details.

      - alert: QuipuVoterSilent
        expr: quipu_problems{job="quipu",code="voter_silent"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          health: voter_silent
          summary: "A voter does not fetch the metadata ({{ $labels.instance }})."
          action: >-
            Start it, or remove its vote. `quipu cluster health` has the details.

      - alert: QuipuVoterLags
        expr: quipu_problems{job="quipu",code="voter_lags"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          health: voter_lags
          summary: "A voter does not catch up ({{ $labels.instance }})."
          action: >-
            Check its disk and its network. `quipu cluster health` has the details.

      - alert: QuipuVoterWithoutVote
        expr: max by (job) (quipu_problems{job="quipu",code="voter_without_vote"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          health: voter_without_vote voter_lists_differ
          summary: "A broker in --voters has no vote."
          action: >-
            Start it, or remove it from the list. `quipu cluster health` has the details.

      - alert: QuipuVoterNotListed
        expr: max by (job) (quipu_problems{job="quipu",code="voter_not_listed"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          health: voter_not_listed
          summary: "A voter is in no --voters."
          action: >-
            Add it to the list, or remove its vote. `quipu cluster health` has the details.

      - alert: QuipuClockWrong
        expr: quipu_problems{job="quipu",code="clock_wrong"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          health: clock_wrong
          summary: "A clock differs from the others ({{ $labels.instance }})."
          action: >-
            Set the clocks of all machines, for example with NTP. `quipu cluster health` has the details.

      - alert: QuipuTooFewBrokers
        expr: max by (job) (quipu_problems{job="quipu",code="too_few_brokers"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          health: too_few_brokers
          summary: "The topic of group offsets needs more brokers."
          action: >-
            Start or uncordon brokers, or lower offsets.topic.replication.factor. `quipu cluster health` has the details.

      - alert: QuipuRemoteStorage
        expr: quipu_problems{job="quipu",code="remote_storage"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          health: remote_storage
          summary: "The bucket fails, or lacks objects ({{ $labels.instance }})."
          action: >-
            Check the bucket and its credentials. `quipu cluster health` has the details.

      - alert: QuipuRemoteReadOnly
        expr: max by (job) (quipu_problems{job="quipu",code="remote_read_only"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          health: remote_read_only
          summary: "The cluster does not write to its bucket, since another one may own it."
          action: >-
            If no other cluster uses the bucket, run `quipu bucket take-over`. `quipu cluster health` has the details.

      - alert: QuipuRestorePointOld
        expr: max by (job) (quipu_problems{job="quipu",code="restore_point_old"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          health: restore_point_old
          summary: "The copies in the bucket are older than the upload interval allows."
          action: >-
            Check the bucket, the rate of uploads and open transactions. `quipu cluster health` has the details.

      - alert: QuipuCompactionStalled
        expr: quipu_problems{job="quipu",code="compaction_stalled"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          health: compaction_stalled
          summary: "The compaction of a log fails ({{ $labels.instance }})."
          action: >-
            Remove the cause that the log of the broker names, which mostly is a lack of space. `quipu cluster
            health` has the details.

      - alert: QuipuDeadLettersBlocked
        expr: quipu_problems{job="quipu",code="dead_letters_blocked"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          health: dead_letters_blocked
          summary: "Records of a share group wait for its dead-letter topic ({{ $labels.instance }})."
          action: >-
            Create or repair that topic. `quipu cluster health` has the details.

      - alert: QuipuMoveStalled
        expr: quipu_problems{job="quipu",code="move_stalled"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          health: move_stalled
          summary: "A reassignment copies nothing ({{ $labels.instance }})."
          action: >-
            Repair the broker that it waits for, or cancel it. `quipu cluster health` has the details.

      - alert: QuipuHealingBlocked
        expr: quipu_problems{job="quipu",code="healing_blocked"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          health: healing_blocked
          summary: "Replicas cannot leave a broker or disk that is gone or drained ({{ $labels.instance }})."
          action: >-
            Add a broker, or free some space. `quipu cluster health` has the details.

      - alert: QuipuQuorumMargin
        expr: quipu_problems{job="quipu",code="quorum_margin"} > 0
        for: 1h
        labels: {severity: info}
        annotations:
          health: quorum_margin
          summary: "Not all voters keep up ({{ $labels.instance }})."
          action: >-
            Stop no further voter. `quipu cluster health` has the details.

      - alert: QuipuRecordsDiverged
        expr: quipu_problems{job="quipu",code="records_diverged"} > 0
        for: 5m
        labels: {severity: info}
        annotations:
          health: records_diverged
          summary: "A broker has kept records that the cluster lacks ({{ $labels.instance }})."
          action: >-
            Read them with `quipu log print`, and then remove them with `quipu log remove`. `quipu cluster health`
            has the details.

      - alert: QuipuLogsUnassigned
        expr: quipu_problems{job="quipu",code="logs_unassigned"} > 0
        for: 1h
        labels: {severity: info}
        annotations:
          health: logs_unassigned
          summary: "A broker keeps logs that have moved away ({{ $labels.instance }})."
          action: >-
            Bring all replicas of these partitions in sync, and finish any upgrade. `quipu cluster health` has the
            details.

      - alert: QuipuRecordsSetAside
        expr: quipu_problems{job="quipu",code="records_set_aside"} > 0
        for: 1h
        labels: {severity: info}
        annotations:
          health: records_set_aside
          summary: "Truncated or replaced records are set aside ({{ $labels.instance }})."
          action: >-
            Remove them with `quipu log remove` once they are not needed. `quipu cluster health` has the details.

      - alert: QuipuScrubBehind
        expr: quipu_problems{job="quipu",code="scrub_behind"} > 0
        for: 1h
        labels: {severity: info}
        annotations:
          health: scrub_behind
          summary: "Not all replicas are read within quipu.scrub.interval.ms ({{ $labels.instance }})."
          action: >-
            Raise quipu.scrub.bytes.per.second. `quipu cluster health` has the details.

      - alert: QuipuSettingsDiffer
        expr: max by (job) (quipu_problems{job="quipu",code="settings_differ"}) > 0
        for: 1h
        labels: {severity: info}
        annotations:
          health: settings_differ
          summary: "Brokers differ in a setting of the cluster."
          action: >-
            Give all brokers the same setting. `quipu cluster health` has the details.

      - alert: QuipuRemoteLeftOut
        expr: max by (job) (quipu_problems{job="quipu",code="remote_left_out"}) > 0
        for: 1h
        labels: {severity: info}
        annotations:
          health: remote_left_out
          summary: "The bucket has objects that a take-over has left out."
          action: >-
            Restore what you need of them, and then run `quipu bucket give-up`. `quipu cluster health` has the
            details.

      - alert: QuipuUndoIncomplete
        expr: max by (job) (quipu_problems{job="quipu",code="undo_incomplete"}) > 0
        for: 1h
        labels: {severity: info}
        annotations:
          health: undo_incomplete
          summary: "The bucket may lack records that were deleted."
          action: >-
            If the deletion was a mistake, check what `quipu undelete` or `quipu restore` brings back.
            `quipu cluster health` has the details.

      - alert: QuipuCleanupPaused
        expr: max by (job) (quipu_problems{job="quipu",code="cleanup_paused"}) > 0
        for: 1h
        labels: {severity: info}
        annotations:
          health: cleanup_paused transaction_hangs offset_beyond_log recovery_unchecked
          summary: "Retention and compaction are paused."
          action: >-
            Run `quipu cluster health`, which now also checks transactions and the offsets of groups. Then check the
            configs of all topics, and delete the config quipu.cleanup.paused.

      - alert: QuipuInMaintenance
        expr: max by (job) (quipu_problems{job="quipu",code="in_maintenance"}) > 0
        for: 24h
        labels: {severity: info}
        annotations:
          health: in_maintenance
          summary: "A broker is in maintenance."
          action: >-
            End it with `quipu cluster maintenance ID --end`. `quipu cluster health` has the details.

      - alert: QuipuDecommissioning
        expr: max by (job) (quipu_problems{job="quipu",code="decommissioning"}) > 0
        for: 24h
        labels: {severity: info}
        annotations:
          health: decommissioning
          summary: "A broker is being decommissioned."
          action: >-
            Complete it with `quipu cluster decommission ID`. `quipu cluster health` has the details.

      - alert: QuipuReassigning
        expr: max by (job) (quipu_problems{job="quipu",code="reassigning"}) > 0
        for: 24h
        labels: {severity: info}
        annotations:
          health: reassigning
          summary: "Replicas are being copied."
          action: >-
            Follow it with `quipu cluster reassign --list`. `quipu cluster health` has the details.

      - alert: QuipuNotPreferredLeader
        expr: max by (job) (quipu_problems{job="quipu",code="not_preferred_leader"}) > 0
        for: 1h
        labels: {severity: info}
        annotations:
          health: not_preferred_leader
          summary: "A preferred leader is in sync, and does not lead."
          action: >-
            Run `quipu cluster elect`. `quipu cluster health` has the details.
