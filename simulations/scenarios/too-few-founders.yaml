# yaml-language-server: $schema=../../docs/scenario.schema.json
name: Two of five machines may bootstrap a cluster
about: >
  The same dead switch, and a configuration that expects only two machines. Both sides have enough, and each bootstraps
  its own cluster. This one is meant to fail.
machines: 5
bootstrap:
  expect: 2
duration: 6m
timeline:
  - at: 0s
    partition: h1, h2 / h3, h4, h5
    for: 2m
expect:
  - chartered within 30s
  - never two clusters
