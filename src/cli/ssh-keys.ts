import { existsSync, readFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { messageOf, unreadable, usage } from '../errors/index.ts'
import { isKey, remoteKeys } from '../os/boot/plan-keys.ts'
import type { Invocation } from './command.ts'

/** Nobody has more keys. */
const keysBytesMax = 256 * 1_024

/** The SSH keys of `--ssh-key` or, without any, of a prompt that defaults to the user's own key. Throws ERR_USAGE. */
export async function sshKeysOf(
  invocation: Invocation,
  ask: (usual: string) => Promise<string>,
): Promise<readonly string[]> {
  const given = invocation.flags.texts('ssh-key')
  const own = ['id_ed25519', 'id_ecdsa', 'id_rsa'].map((name) => join(homedir(), '.ssh', `${name}.pub`))
  const named = given.length > 0 ? given : [await ask(own.find((file) => existsSync(file)) ?? 'none')]
  const keys = named
    .filter((text) => text !== 'none')
    .map(async (text) => {
      const [remote] = remoteKeys([{ user: '', keys: [text] }])
      return remote === undefined ? [typedOrRead(text)] : fetched(remote.url, invocation)
    })
  return (await Promise.all(keys)).flat()
}

function typedOrRead(text: string): string {
  if ((text.includes(' ') || /^\w{2,}:/.test(text)) && !existsSync(text)) return text.trim()
  try {
    return readFileSync(text.replace(/^~(?=[/\\])/, homedir()), 'utf8').trim()
  } catch (error) {
    throw unreadable(text, error)
  }
}

/** The machines get the keys of today, because the name of an account can pass to a stranger. */
async function fetched(url: string, { terminal, signal }: Invocation): Promise<readonly string[]> {
  const { openUrl, shownUrl } = await import('../system/download.ts')
  const { readBody } = await import('../system/http.ts')
  const refused = (detail: string): Error =>
    usage(`--ssh-key: ${shownUrl(url)}: ${detail}. Check the name, or pass the file of a public key`)
  const body = await openUrl(url, { environment: terminal.environment, signal, staysOnHttps: true })
    .then((download) => readBody(download.body, keysBytesMax))
    .catch((error: unknown) => Promise.reject(refused(messageOf(error))))
  const keys = String(body ?? '')
    .split(/\r?\n/)
    .filter(isKey)
  if (keys.length === 0) throw refused('it lists no key')
  const { printable } = await import('../client/review.ts')
  terminal.stderr.write(`These keys of ${shownUrl(url)} may log in:\n`)
  for (const key of keys) terminal.stderr.write(`  ${printable(key)}\n`)
  return keys
}
