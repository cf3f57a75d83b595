# A Prometheus configuration for nodes that run with --metrics-address ADDRESS:9401.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files:
  - alerts.yaml
scrape_configs:
  - job_name: flannelette
    static_configs:
      - targets: ["192.0.2.1:9401", "192.0.2.2:9401"]
