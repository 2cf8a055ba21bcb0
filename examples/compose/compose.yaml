# For development. Run "docker compose up --build" here, and then:
#   token=$(docker compose exec -T pushd pushctl token --sub alice --key client.secret)
#   curl "localhost:7400/connect?poll=30&token=$token"
# The dashboards are at http://localhost:3000.
name: pushfleet
services:
  pushd:
    build: &build {context: ../.., dockerfile: examples/compose/Dockerfile}
    ports: ["127.0.0.1:7400:7400"]
    volumes: ["data:/data", "shared:/shared"]
  backend:
    build: *build
    command: [backend.sh]
    init: true
    depends_on: [pushd]
    volumes: ["shared:/shared:ro"]
  prometheus:
    image: prom/prometheus:v3.5.0
    ports: ["127.0.0.1:9090:9090", "127.0.0.1:3000:3000"]
    volumes: ["./prometheus.yml:/etc/prometheus/prometheus.yml:ro"]
  grafana:
    image: grafana/grafana:12.1.0
    network_mode: service:prometheus # the provisioned data source is on loopback
    environment: {GF_AUTH_ANONYMOUS_ENABLED: "true"}
    volumes:
      - ../../dashboards/provisioning/datasource.yml:/etc/grafana/provisioning/datasources/pushfleet.yml:ro
      - ../../dashboards/provisioning/dashboards.yml:/etc/grafana/provisioning/dashboards/pushfleet.yml:ro
      - ../../dashboards/apps.json:/var/lib/grafana/dashboards/pushfleet/apps.json:ro
      - ../../dashboards/fleet.json:/var/lib/grafana/dashboards/pushfleet/fleet.json:ro
      - ../../dashboards/node.json:/var/lib/grafana/dashboards/pushfleet/node.json:ro
      - ../../dashboards/queues.json:/var/lib/grafana/dashboards/pushfleet/queues.json:ro
      - ../../dashboards/runtime.json:/var/lib/grafana/dashboards/pushfleet/runtime.json:ro
      - ../../dashboards/store.json:/var/lib/grafana/dashboards/pushfleet/store.json:ro
volumes:
  data:
  shared:
