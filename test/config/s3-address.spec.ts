// Proves that the addresses which providers show for a bucket lead to that bucket, or to a message.
import { expect, it } from 'vitest'
import { stringify } from 'yaml'
import { newNetwork } from '../../src/client/operator.ts'
import { readConfig } from '../../src/config/index.ts'

const { token } = newNetwork({ name: 'a' })
const endpoint = 'https://s3.example.org'

function read(keys: object): ReturnType<typeof readConfig> {
  const s3 = { endpoint, bucket: 'shop', access_key_id: 'id', secret_access_key: 'key', ...keys }
  return readConfig([{ path: 'site.yaml', text: stringify({ muster: { token, backup: { s3 } } }) }], 'agent')
}

it.each([
  [{ endpoint: 's3.example.org' }, { endpoint }],
  [{ endpoint: `${endpoint}/shop/far%20north/` }, { endpoint, prefix: 'far north' }],
  [{ endpoint: `${endpoint}/storage/v1/s3` }, { endpoint: `${endpoint}/storage/v1/s3` }],
  // Released versions upload to this path.
  [{ endpoint: 'https://shop.s3.example.org' }, { hasBucketInHost: false }],
  [{ endpoint: 'https://shop.s3.example.org/north' }, { hasBucketInHost: true, prefix: 'north' }],
  [{ endpoint: 'https://shop.s3.example.org', path_style: true }, { hasBucketInHost: false }],
  [{ endpoint: 'https://shop.example.org' }, { hasBucketInHost: false }],
  [{ path_style: false }, { endpoint: 'https://shop.s3.example.org', hasBucketInHost: true }],
  [{ endpoint: 'https://shop.s3.eu-west-1.amazonaws.com' }, { region: 'eu-west-1' }],
  [{ endpoint: 's3.us-west-004.backblazeb2.com' }, { region: 'us-west-004' }],
  [{ bucket: 's3://shop/north/' }, { bucket: 'shop', prefix: 'north' }],
  [{ bucket: 'arn:aws:s3:::shop' }, { bucket: 'shop' }],
  [{ prefix: 's3://shop/north' }, { prefix: 'north' }],
  [
    { access_key_id: 'id\n', secret_access_key: ' key\n' },
    { accessKeyId: 'id', secretAccessKey: 'key' },
  ],
  [{ proxy: true }, { proxy: true }],
])('reads %j', (keys, target) => {
  expect(read(keys).config?.backup?.s3).toMatchObject(target)
})

it.each([
  [{ endpoint: 'https://shop.s3.example.org' }, 'already contains the name of the bucket'],
  [{ endpoint: `${endpoint}/browser/shop` }, 'does not begin with the bucket'],
  [{ endpoint: 'https://other.s3.eu-west-1.amazonaws.com' }, 'of the bucket `other`'],
  [{ endpoint: 'https://pub-1.r2.dev' }, 'address for browsers'],
  [{ endpoint: 'https://s3.eu-west-1.amazonaws.com', region: 'us-east-2' }, 'differs from the region'],
  [{ bucket: 'shop/north', prefix: 'south' }, 'different folders'],
  [{ access_key_id: `ASIA${'A'.repeat(16)}` }, 'temporary key'],
])('reports %j', (keys, text) => {
  expect(
    read(keys)
      .diagnostics.map(({ message }) => message)
      .join(),
  ).toContain(text)
})
