# yaml-language-server: $schema=../../docs/scenario.schema.json
name: An office and two shops, each behind its own NAT
about: >
  Three machines stand in the office and one in each shop. A sixth, in a cloud, is reachable and relays. The servers
  belong in the office. They stay there when the relay dies, and no shop replaces a server that is lost.
machines: 6
bootstrap:
  expect: 6
places:
  - h1, h2, h3
  - h4
  - h5
reachable: h6
duration: 20m
timeline:
  - at: 3m
    power_cut: h6
    for: 2m
  - at: 8m
    power_cut: h3
    for: 9m
expect:
  - all ready within 3m
  - all ready within 2m after 5m
  - all ready within 3m after 17m
  - role of h1 is control-plane
  - role of h2 is control-plane
  - role of h3 is control-plane
  - role of h4 is worker
  - role of h5 is worker
  - role of h6 is worker
  - never two clusters
