#cloud-config
timezone: Europe/Berlin
muster:
  volumes:
    backup: true # the default; board/db.yaml sets how often
