// Proves that a factory reset leaves the current token in a machine's configuration, without a running agent.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { newNetwork } from '../../../src/client/operator.ts'
import { keepToken } from '../../../src/os/boot/keep-token.ts'
import { configPaths } from '../../../src/os/model/layout.ts'

const [from, to, edited] = [1, 2, 3].map(() => newNetwork({ name: 'site' }).token)
const site = `config/${configPaths.cloudConfig}/site.yaml`
const inline = (token = '') => ({ [site]: `#cloud-config\nmuster:\n  token: ${token}\n` })
const inFile = (token = '') => ({
  [site]: `#cloud-config\nmuster:\n  token_file: /etc/token\nwrite_files:\n  - { path: /etc/token, content: ${token} }\n`,
  'etc/token': `${token}\n`,
})

it.each([
  ['replaces the token of the file', inline(from), inline(to)],
  ['replaces a token_file, and what writes it at boot', inFile(from), inFile(to)],
  ['leaves a token alone that was put there since', inline(edited), inline(edited)],
])('%s', async (_, before, after) => {
  const root = mkdtempSync(join(tmpdir(), 'muster-token-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  for (const [path, text] of Object.entries({
    ...before,
    'config/state/token.json': JSON.stringify({ from, to }),
  })) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), text)
  }
  expect(await keepToken(root)).toBe(before[site] !== after[site])
  for (const [path, text] of Object.entries(after)) expect(readFileSync(join(root, path), 'utf8')).toBe(text)
})
