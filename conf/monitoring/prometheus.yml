# An example for Prometheus: it asks the HTTP gateway beside each node. docs/operating/monitoring.md
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  # The alerts and the dashboard expect one job for each cluster, and "skein" in its name.
  - job_name: skein
    static_configs:
      - targets: ["127.0.0.1:8081", "127.0.0.1:8082", "127.0.0.1:8083"]
