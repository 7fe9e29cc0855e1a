// A machine that was in the cluster keeps nothing with which it could come back or rule it: no key of the CA, no
// password of servers, workers or nodes; not in a file, and not in the command line or environment of a process.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import type { Lab } from '../../../src/lab/lab.ts'

/** Files of a server that hold secrets of the cluster, below its root. */
const secretFiles = {
  keys: 'var/lib/rancher/k3s/server/tls',
  joins: ['etc/rancher/k3s/muster-token', 'etc/rancher/k3s/muster-agent-token'],
}

export interface Secret {
  readonly what: string
  /** The text that is searched for. */
  readonly text: string
}

/** The secrets that all servers have, as they lie on this one. */
export function secretsOf(lab: Lab, server: string): readonly Secret[] {
  const root = rootOf(lab, server)
  const keys = readdirSync(join(root, secretFiles.keys), { recursive: true, encoding: 'utf8' })
    .filter((name) => /(ca|service)\.key$/.test(name))
    // Of a key, one line in its middle.
    .map((name) => ({ what: name, text: linesOf(join(root, secretFiles.keys, name)).at(2) ?? '' }))
  const joins = secretFiles.joins.map((name) => ({
    what: name,
    text: linesOf(join(root, name))[0]?.split(':').at(-1) ?? '',
  }))
  expect(keys).toHaveLength(6)
  for (const { what, text } of [...keys, ...joins]) expect(text.length, what).toBeGreaterThan(30)
  return [...keys, ...joins]
}

/** The passwords with which these machines register as nodes. */
export function passwordsOf(lab: Lab, hosts: readonly string[]): readonly Secret[] {
  return hosts.map((host) => ({
    what: `the password of ${host}`,
    text: linesOf(join(rootOf(lab, host), 'etc/rancher/node/password'))[0] ?? '',
  }))
}

/** Where on a host any of these secrets is. */
export function secretsOn(lab: Lab, host: string, secrets: readonly Secret[]): readonly string[] {
  const files = readdirSync(rootOf(lab, host), { recursive: true, withFileTypes: true })
  return files
    .filter((file) => file.isFile())
    .flatMap((file) => {
      const path = join(file.parentPath, file.name)
      const content = contentOf(path)
      return secrets.flatMap(({ what, text }) => (content.includes(text) ? [`${what} in ${path}`] : []))
    })
}

export async function nothingIsLeft(lab: Lab, host: string, secrets: readonly Secret[]): Promise<void> {
  const left = secretsOn(lab, host, secrets)
  expect(left, left.join(', ')).toEqual([])
  const { stdout } = await lab.exec(host, ['sh', '-c', 'cat /proc/[0-9]*/cmdline /proc/[0-9]*/environ'])
  expect(stdout).toContain('muster')
  expect(secrets.filter(({ text }) => stdout.includes(text))).toEqual([])
}

function rootOf(lab: Lab, host: string): string {
  return lab.hosts.find(({ name }) => name === host)!.root
}

/** Empty if it is gone: the agent replaces files while this reads them. */
function contentOf(path: string): Buffer {
  try {
    return readFileSync(path)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return Buffer.alloc(0)
    throw error
  }
}

function linesOf(path: string): readonly string[] {
  return readFileSync(path, 'utf8').split('\n')
}
