#cloud-config
timezone: Europe/Berlin
