resources: [till.yaml]
configMapGenerator:
  - name: settings
    literals: ["app.ini=[printer]\n \nname = {{ left }}\n"]
