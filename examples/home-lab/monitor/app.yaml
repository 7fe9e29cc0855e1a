name: monitor
version: 1.0.0
parts:
  - { name: kuma, manifests: kuma.yaml }
