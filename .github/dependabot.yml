version: 2
updates:
  - package-ecosystem: cargo
    directory: /
    schedule:
      interval: weekly
    ignore:
      # Its version selects a backend. See Cargo.toml.
      - dependency-name: idna_adapter
    groups:
      # These crates compile only with matching versions.
      kubernetes:
        patterns: [kube, "kube-*", k8s-openapi]
      compatible:
        update-types: [minor, patch]
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: weekly
