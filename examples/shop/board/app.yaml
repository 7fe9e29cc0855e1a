name: board
version: 1.0.0
# Each part must be ready before the next one starts.
parts:
  - { name: db, manifests: db.yaml }
  - { name: web, manifests: web.yaml }
