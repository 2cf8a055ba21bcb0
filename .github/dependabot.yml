version: 2
updates:
  - package-ecosystem: gomod
    directories: [/, /examples/kubernetes/e2e/testdata/check]
    schedule:
      interval: weekly
    groups:
      go:
        patterns: ["*"]
        # These modules write our stored data, so each update gets its own review.
        exclude-patterns: ["github.com/nats-io/*", "github.com/hashicorp/raft*"]
  - package-ecosystem: npm
    directories: [/clients/js, /dashboards/render, /examples/wake, /pushd/e2e]
    schedule:
      interval: weekly
    groups:
      npm:
        patterns: ["*"]
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: weekly
