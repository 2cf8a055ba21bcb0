global:
  scrape_interval: 15s
scrape_configs:
  - job_name: pushd
    static_configs:
      - targets: ["pushd:7404"]
