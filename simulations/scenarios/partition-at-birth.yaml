# yaml-language-server: $schema=../../docs/scenario.schema.json
name: The switch between two racks is dead at the first boot
about: >
  Five machines are shipped. For two minutes, two of them cannot reach the other three. Neither side may bootstrap
  a cluster in that time, because the other side could do the same.
machines: 5
bootstrap:
  expect: 5
duration: 6m
timeline:
  - at: 0s
    partition: h1, h2 / h3, h4, h5
    for: 2m
expect:
  - h4 waits for machines 3/5 at 60s
  - chartered within 30s after 2m
  - all ready within 3m after 2m
  - never two clusters
