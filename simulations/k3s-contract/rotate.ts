import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { loadBootstrap, saveBootstrap } from './bootstrap-data.ts'
import { readBootstrap } from './certificates.ts'
import { Etcd } from './etcd.ts'
import { Fatal, loopback, read, write } from './process.ts'
import { Store } from './store.ts'
import { caHashOf, parseToken } from './token.ts'

/**
 * `k3s token rotate` and `k3s certificate rotate-ca`. k3s asks its running server to do this; here the command writes to
 * that server's etcd itself.
 */
export async function rotate(words: readonly string[]): Promise<void> {
  const valueOf = (flag: string): string => words[words.indexOf(flag) + 1] ?? ''
  const server = join(valueOf('--data-dir'), 'server')
  const tls = join(server, 'tls')
  const store = new Store(
    new Etcd({ directory: '', tls, nodeName: '', nodeIp: loopback, loopback, args: [] }),
  )
  const password = /^(.*?),server,/m.exec(read(join(server, 'cred/passwd')) ?? '')?.[1] ?? ''
  const kept = await loadBootstrap(store, password)
  if (words[0] === 'certificate') {
    // The command reads the token file, and the server reads its passwords only when it starts.
    if (
      parseToken((read(join(server, 'token')) ?? '').trim(), 'server').password !== process.env['K3S_TOKEN']
    )
      throw new Fatal('see server log for details: not authorized')
    // The new CAs go to etcd alone (k3s pkg/server/handlers/cert.go).
    if (!words.includes('--force')) throw new Fatal('failed to validate new CA certificates and keys')
    return saveBootstrap(store, password, { ...kept, files: readBootstrap(join(valueOf('--path'), 'tls')) })
  }
  // The files on the disk replace those in etcd (k3s pkg/server/handlers/token.go).
  const next = randomBytes(16).toString('hex')
  const passwd = (read(join(server, 'cred/passwd')) ?? '').replace(`${password},server,`, `${next},server,`)
  write(join(server, 'cred/passwd'), passwd)
  write(join(server, 'token'), `K10${caHashOf(read(join(tls, 'server-ca.crt')) ?? '')}::server:${next}\n`)
  await saveBootstrap(store, next, { passwd, files: readBootstrap(tls) })
}
