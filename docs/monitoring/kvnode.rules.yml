# Prometheus alert rules for kvnode. The first rule assumes that the scrape job is named "kvnode".
groups:
  - name: kvnode
    rules:
      - alert: KvnodeDown
        expr: up{job="kvnode"} == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: the node does not answer"
          action: "Check its log (journalctl -u 'kvnode-*'). The other nodes keep running."

      - alert: KvnodeNotReady
        expr: kvnode_ready == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: the node is not ready"
          action: "Check /readyz for the reason, or run kv doctor."

      - alert: KvnodeStoreFailing
        expr: kvnode_store_healthy == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: disk writes are failing"
          action: "Free some space, or repair the disk. The node recovers by itself."

      - alert: KvnodeDiverged
        expr: kvnode_peer_diverged == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} and {{ $labels.peer }} have seen the same changes but hold different values"
          action: "kv diff shows where. This is a bug or a damaged disk: save a support bundle with kv doctor --bundle."

      - alert: KvnodeTwoOfOneName
        expr: kvnode_reports{kind="duplicate_session"} > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: two running nodes have the same name (a copied store?)"
          action: "Stop one of the two. Garbage collection is paused until then."

      - alert: KvnodeClockSkew
        expr: kvnode_reports{kind="clock_skew"} > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} sees changes from a node whose clock runs ahead"
          action: "Fix time synchronisation on the node that kv status names."

      - alert: KvnodePeerUnlinked
        expr: kvnode_peer_linked == 0 unless kvnode_peer_relayed == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has had no link to {{ $labels.peer }} for a quarter of an hour"
          action: "Check that host and the network. If it is gone for good, run kv node retire."

      - alert: KvnodePeerBehind
        expr: kvnode_peer_lag_changes > 10000 and kvnode_peer_linked == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.peer }} is linked but is not catching up with {{ $labels.instance }}"
          action: "Its disk or the link is too slow for the write rate."

      - alert: KvnodeTombstonesGrow
        expr: kvnode_tombstones > 10000 and deriv(kvnode_tombstones[6h]) > 0
        for: 1d
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: tombstones are accumulating"
          action: "A member is offline: kv gc --explain PATH names it, kv node retire removes it."

      - alert: KvnodeConflicts
        expr: kvnode_conflicts > 0
        for: 1h
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} paths have concurrent values"
          action: "Run kv conflicts list. Set a policy for paths where conflicts are expected."

      - alert: KvnodeQuarantine
        expr: delta(kvnode_quarantined_versions[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has quarantined values"
          action: "kv quarantine list shows them and why; kv quarantine restore brings one back."

      - alert: KvnodeHistoryFull
        expr: increase(kvnode_history_dropped_total[1d]) > 0
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.instance }} is dropping history for lack of space"
          action: "Reduce the retention in @.history, or raise limits.max_history_bytes."

      - alert: KvnodeStoreFaults
        expr: increase(kvnode_store_faults_total[1d]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: corrupt records were found on disk and rewritten"
          action: "Replace the disk or card soon; kv store check checks the whole store."

      - alert: KvnodeMemoryFaults
        expr: increase(kvnode_memory_faults_total[1d]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: memory corruption detected"
          action: "Stop the node and test the machine's memory. Its store is intact."

      - alert: KvnodeRestarts
        expr: count by (node) (count_over_time(kvnode_info[1h])) > 5
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} was started more than five times within an hour"
          action: "Check its log."

      - alert: KvnodeProgramDown
        expr: kvnode_program_up == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }}: {{ $labels.program }} does not work"
          action: "kv doctor names the cause."

      - alert: KvnodeProgramRestarted
        expr: increase(kvnode_program_restarts_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: {{ $labels.program }} was restarted after a crash or a hang"
          action: "kv errors list --all names the cause, and the log has the details."

      - alert: KvnodeProgramOutdated
        expr: kvnode_program_outdated == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: {{ $labels.program }} does not run the installed release"
          action: "Restart kv up, or repeat kv up --install."

      - alert: KvnodeOpenErrors
        expr: kvnode_open_errors{severity=~"error|critical"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: the house has {{ $value }} open errors of severity {{ $labels.severity }}"
          action: "kv errors lists them; kv errors ack silences one that you know about."

      - alert: KvnodeValuesLost
        expr: kvnode_values{quality=~"lost|stale"} > 0
        for: 1h
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} values are {{ $labels.quality }}"
          action: "kv errors names the devices, and kv why PATH explains one value."

      - alert: KvnodeNoLead
        expr: max(kvnode_lead) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "none of the monitored hosts leads the house"
          action: "Run kv status on each host. Check that Prometheus scrapes all of them."

      - alert: KvnodeBackupOld
        expr: time() - kvnode_backup_timestamp_seconds > 7 * 86400
        for: 2d
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has had no good backup for more than a week"
          action: "kv doctor says why."
