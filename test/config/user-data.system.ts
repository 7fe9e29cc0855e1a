// Holds the reading of wrapped user-data against the real cloud-init.
import { gzipSync } from 'node:zlib'
import fc from 'fast-check'
import { expect, it } from 'vitest'
import { parse, stringify } from 'yaml'
import { askCloudInit } from '../support/cloud-init.ts'
import { mimeOf, unwrapped } from '../support/user-data.ts'

const one = fc.constantFrom
const text = one('a', 'b', 'Grüße = 1')
/** cloud-init garbles other characters in an archive and in a compressed part. */
const ascii = (content: string): string => content.replaceAll(/[üß]/g, '')
const list = fc.array(text, { maxLength: 3 })
const values = (more: object) =>
  fc.record({ text, number: fc.nat(9), list, ...more }, { requiredKeys: ['text'] })
const merger = (name: string, ...options: string[]) =>
  fc.subarray(options).map((settings) => ({ name, settings }))
const mergers = fc.tuple(
  merger('dict', 'replace', 'no_replace', 'recurse_list', 'recurse_str'),
  merger('list', 'append', 'prepend', 'no_replace', 'recurse_dict', 'recurse_str'),
  merger('str', 'append'),
)

const part = fc
  .tuple(
    values({ map: values({}), maps: fc.array(values({}), { maxLength: 2 }) }),
    mergers,
    one('none', 'header', 'text', 'list'),
  )
  .map(([config, rules, place]) => {
    const rule = rules.map(({ name, settings }) => `${name}(${settings.join(', ')})`).join('+')
    const inFile = { text: { merge_type: rule }, list: { merge_how: rules } }[place as string]
    return {
      content: `#cloud-config\n${stringify({ ...config, ...inFile })}`,
      rule: place === 'header' ? rule : undefined,
    }
  })

const inMime = fc
  .tuple(part, one('text/cloud-config', 'text/plain', 'text/x-shellscript', 'application/x-gzip'))
  .map(([{ content, rule }, type]): [string, string] => [
    `Content-Type: ${type}; charset="utf-8"\nContent-Transfer-Encoding: base64${rule ? `\nX-Merge-Type: ${rule}` : ''}`,
    type.endsWith('gzip')
      ? gzipSync(ascii(content)).toString('base64')
      : Buffer.from(content).toString('base64'),
  ])
  // cloud-init loses the headers of a compressed part.
  .filter(([headers]) => !/gzip[^]*Merge/.test(headers))

const several = { minLength: 2, maxLength: 4 }
const userData = fc
  .tuple(
    fc.oneof(
      fc.array(inMime, several).map((parts) => mimeOf(...parts)),
      fc
        .array(part, several)
        .map(
          (parts) =>
            `#cloud-config-archive\n${stringify(parts.map(({ content, rule }) => ({ content: ascii(content), 'Merge-Type': rule })))}`,
        ),
    ),
    fc.boolean(),
  )
  .map(([file, isCompressed]) => (isCompressed ? gzipSync(file) : Buffer.from(file)))

it('several parts become the cloud-config that cloud-init makes of them', async () => {
  const files = fc.sample(userData, 100)
  const theirs = await askCloudInit(
    'cloud_config',
    files.map((file) => file.toString('base64')),
  )
  for (const [at, file] of files.entries())
    expect(parse((await unwrapped(file)).text), file.toString('base64')).toEqual(theirs[at])
})

it('a template gives what it gives in cloud-init', async () => {
  const metaData = {
    'instance-id': 'i-1',
    'local-hostname': 'edge-1.example.com',
    tags: { 'my-zone': 'a' },
    spare: false,
  }
  const data = { ds: { meta_data: metaData }, v1: { local_hostname: 'edge-1', instance_id: 'i-1' } }
  const texts = [
    'a: {{ v1.local_hostname }}-{{ instance_id | upper }}',
    "a: {{ ds.meta_data['local-hostname'].split('.')[1] }} {{ ds.meta_data.tags.my_zone }}",
    "a: {{ ds.meta_data.rack | default('none') }}\nb: {{ v1.instance_id[-1:] | int + 10 }}",
    '{% if ds.meta_data.spare or ds.meta_data.rack is defined %}\na: 1\n{% else %}\na: 2\n{% endif %}',
    "{% set name = local_hostname | replace('-', '') %}\na:\n{% for n in range(1, 3) %}\n  - {{ name ~ n }}\n{% endfor %}",
    'hostname: {% raw %}"node-{{ trunc 4 .MachineID }}"{% endraw %}',
    'a: |\n{% raw %}\n  {{ b }}\n{% endraw %}\n  c {%- raw -%} {{ d }} {%- endraw -%} e',
  ].map((body) => `## template: jinja\n#cloud-config\n${body}\n`)
  const ours = await Promise.all(texts.map((each) => unwrapped(each, stringify(metaData))))
  expect(ours.map((saved) => saved.remark ?? parse(saved.text))).toEqual(
    await askCloudInit(
      'template',
      texts.map((each) => ({ text: each, data })),
    ),
  )
})
