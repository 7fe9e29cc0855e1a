// Proves what is done to the files of k3s before it starts under another clock, with real certificates.
import { X509Certificate } from 'node:crypto'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { sign } from '../../../simulations/k3s-contract/certificates.ts'
import { makeAuthority } from '../../../src/adapters/k3s/authority.ts'
import { K3sDateRepair } from '../../../src/adapters/k3s/date-repair.ts'
import { layoutUnder } from '../../../src/adapters/k3s/layout.ts'
import { reissue } from '../../../src/adapters/k3s/reissue.ts'

const hourMs = 3_600_000
let root = ''
let tls = ''
let offsetMs = 0
const repair = (): K3sDateRepair => new K3sDateRepair(root, () => Date.now() + offsetMs)
const read = (name: string): string => readFileSync(join(tls, name), 'utf8')

function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
}

function leaf(aheadMs: number, signer = 'server-ca'): Promise<string> {
  const { certificate } = sign(tls, signer, '/CN=k3s', ['k8s.example.org', '192.0.2.1'])
  return reissue(
    certificate,
    { certificate: read('server-ca.crt'), key: read('server-ca.key') },
    Date.now() + aheadMs,
  )
}

beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), 'muster-dates-'))
  tls = layoutUnder(root).tls
  offsetMs = 0
  await makeAuthority(layoutUnder(root), 1, new Date())
})
afterEach(() => rmSync(root, { recursive: true, force: true }))

it('moves aside the leaves that have not begun or have ended, and asks for a new serving certificate', async () => {
  const [early, expired, valid] = [await leaf(2 * hourMs), await leaf(-9_000 * hourMs), await leaf(0)]
  const files = {
    'etcd/client.crt': early,
    'temporary-certs/apiserver-loopback-client__.crt': early,
    '../../agent/client-kubelet.crt': expired,
    'client-admin.crt': valid,
    'half-written.crt': '-----BEGIN',
    'dynamic-cert.json': JSON.stringify({ data: { 'tls.crt': btoa(early) } }),
  }
  for (const [name, text] of Object.entries(files)) write(join(tls, name), text)
  await repair().beforeStart()
  const left = Object.keys(files).filter((name) => existsSync(join(tls, name)))
  expect(left).toEqual(['client-admin.crt', 'half-written.crt', 'dynamic-cert.json'])
  expect(read('etcd/client.crt.invalid')).toBe(early)
  expect(read('dynamic-cert-regenerate')).toBe('')
})

it('touches no certificate while the clock is outside the life of the CAs', async () => {
  write(join(tls, 'client-admin.crt'), await leaf(0))
  offsetMs = -Date.now()
  await repair().beforeStart()
  expect(['client-admin.crt', 'server-ca.crt'].filter((name) => !existsSync(join(tls, name)))).toEqual([])
})

it.each([
  [-2, '1'],
  [-0.5, ''],
  [12, ''],
  [25, '1'],
])(
  'after a step of %s hours, the next start writes "%s" to kill the pods, also in a new agent',
  async (hours, text) => {
    const kill = join(root, 'sys/fs/cgroup/kubepods/cgroup.kill')
    write(kill, '')
    await repair().beforeStart()
    offsetMs = hours * hourMs
    await repair().beforeStart()
    expect(readFileSync(kill, 'utf8')).toBe(text)
    expect((await repair().inspect()).hasJumped).toBe(false)
  },
)

it.each([0, 1, 2])('misses no step that comes after reading the clock %s times in a start', async (reads) => {
  const kill = join(root, 'sys/fs/cgroup/kubepods/cgroup.kill')
  write(kill, '')
  await repair().beforeStart()
  let left = reads
  offsetMs = -2 * hourMs
  await new K3sDateRepair(root, () => Date.now() + (left-- > 0 ? 0 : offsetMs)).beforeStart()
  await repair().beforeStart()
  expect(readFileSync(kill, 'utf8')).toBe('1')
})

it('reissues a certificate with its names, and only if the same CA signed it', async () => {
  const made = new X509Certificate(await leaf(0))
  expect(made.subjectAltName).toBe('DNS:k8s.example.org, IP Address:192.0.2.1')
  expect(made.verify(new X509Certificate(read('server-ca.crt')).publicKey)).toBe(true)
  await expect(leaf(0, 'client-ca')).rejects.toThrow('another CA')
})
