import { gzipSync } from 'node:zlib'
import { expect, it } from 'vitest'
import { readConfig } from '../../src/config/index.ts'
import { mimeOf, unwrapped } from '../support/user-data.ts'

const config = '#cloud-config\nhostname: edge-1\n'
const typed = 'Content-Type: text/cloud-config'
const mime = mimeOf([typed, config])

it.each([
  ['nothing', config],
  ['gzip', gzipSync(config)],
  ['MIME with carriage returns', mime.replaceAll('\n', '\r\n')],
  ["Terraform's default of MIME, gzip and base64", gzipSync(mime).toString('base64')],
  ['a message of one part', `MIME-Version: 1.0\n${typed}\n\n${config}`],
  ['MIME beside an empty script', mimeOf(['Content-Type: text/x-shellscript', ''], [typed, config])],
  ['an archive', `#cloud-config-archive\n- ${JSON.stringify(config)}`],
  [
    'an archive for two machines',
    `#cloud-config-archive\n- {content: "hostname: edge-1", launch-index: 1}\n- {content: "hostname: other", launch-index: 2}`,
  ],
  ['a template', '## template: jinja\n#cloud-config\nhostname: {{ v1.local_hostname }}\n'],
  [
    'a template in MIME',
    mimeOf([typed, '## template: jinja\n#cloud-config\nhostname: {{ local_hostname }}']),
  ],
])('reads a cloud-config that is wrapped in %s', async (_, userData) => {
  const saved = await unwrapped(userData, 'local-hostname: edge-1.example.com\nlaunch-index: 1')
  expect(readConfig([{ path: 'user-data', ...saved }], 'machine').config?.hostname).toBe('edge-1')
})

it('leaves a plain file as it is, even if it writes a mail', async () => {
  const text = '# mine\nwrite_files:\n- path: /a\n  content: |\n    MIME-Version: 1.0\n'
  expect(await unwrapped(text)).toEqual({ text })
})

it('keeps the spelling of values when it merges parts', async () => {
  const files = 'write_files: [{path: /a, permissions: 0644, content: "1.10"}, {path: /b, content: " a\\nb"}]'
  const read = (text: string) =>
    readConfig([{ path: 'user-data', text }], 'machine').config?.machine.writeFiles
  const { text } = await unwrapped(mimeOf([typed, files], [typed, config]))
  expect([read(text), read(files)?.length]).toEqual([read(files), 2])
})

const script = 'Content-Type: text/x-shellscript\nContent-Disposition: attachment; filename="setup.sh"'

it.each([
  [mimeOf([typed, config], [script, '#!/bin/sh\ntrue']), 'part 2 (setup.sh) of the user-data is a script'],
  [mimeOf(['Content-Type: text/plain', 'hostname: a']), 'part 1 of the user-data is of the type text/plain'],
  [mimeOf([typed, config], [typed, 'a: 1\n\tb: 2']), 'part 2 of the user-data has an error in line 2'],
  [mimeOf([typed, config], [`${typed}\nMerge-Type: set()`, config]), 'unknown rule for merging, `set()`'],
  [mime.replace('"PART"', 'OTHER'), 'is a MIME message without parts'],
  ['#!/bin/sh\nhostname: a', 'the user-data is a script'],
  ['#include\nhttps://example.com/a', 'is a list of URLs to include'],
  ['#cloud-config-archive\n- "#cloud-boothook\\ntrue"', 'part 1 of the user-data is a boothook'],
  ['#cloud-config-archive\nhostname: a', 'is not a valid cloud-config-archive'],
  [
    '## template: jinja\n#cloud-config\n{% if v1.distro == "a" %}a: 1{% endif %}',
    '`v1.distro` is not defined',
  ],
  [gzipSync(config).subarray(0, 20), 'cannot be unpacked'],
  [gzipSync(Buffer.alloc(2 ** 23, ' ')), 'cannot be unpacked'],
])('refuses all of case %#, and names the cause', async (userData, message) => {
  expect(await unwrapped(userData)).toMatchObject({
    text: '',
    remark: { severity: 'error', message: expect.stringContaining(message) },
  })
})
