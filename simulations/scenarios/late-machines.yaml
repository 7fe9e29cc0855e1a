# yaml-language-server: $schema=../../docs/scenario.schema.json
name: Two of five machines are switched on three minutes later
about: >
  Three machines report what they are waiting for. The cluster forms when the last two arrive. A sixth machine that is
  added afterwards becomes a worker.
machines: 6
bootstrap:
  expect: 5
duration: 8m
timeline:
  - at: 3m
    start: h4, h5
  - at: 6m
    start: h6
expect:
  - waits for machines 3/5 at 2m
  - chartered within 10s after 3m
  - active within 90s after 3m
  - role of h6 is worker
  - never two clusters
