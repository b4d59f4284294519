# Prometheus for the five nodes of deploy/compose, in the same network. Elsewhere, only the targets differ.
global:
  scrape_interval: 5s
  evaluation_interval: 5s
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: unum
    static_configs:
      - targets: ["node1:8080", "node2:8080", "node3:8080", "node4:8080", "node5:8080"]
