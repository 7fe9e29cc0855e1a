replicas: 2
limit: 10000000
