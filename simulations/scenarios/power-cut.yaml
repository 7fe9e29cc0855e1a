# yaml-language-server: $schema=../../docs/scenario.schema.json
name: The power of the whole site fails, and one machine does not come back
about: >
  All machines lose power shortly after bootstrap. After a minute, four of five come back. That is
  enough to continue, without a second cluster and without an operator.
machines: 5
bootstrap:
  expect: 5
duration: 10m
timeline:
  - at: 4m
    power_cut: h1, h2, h3, h4
    for: 1m
  - at: 4m
    power_cut: h5
expect:
  - active within 2m
  - all ready within 3m after 5m
  - never two clusters
