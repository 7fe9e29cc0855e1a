#cloud-config
muster:
  backup:
    # Gets the encrypted backups, and the status that `muster fleet` reads.
    s3:
      endpoint: https://s3.example.com
      bucket: shop-backups
      # Set these three in each shop's own folder. The key needs only s3:PutObject.
      prefix: REPLACE_ME
      access_key_id: REPLACE_ME
      secret_access_key: REPLACE_ME
