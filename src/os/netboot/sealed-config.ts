import { open } from 'node:fs/promises'
import type { IncomingMessage } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { Decrypter, Encrypter, generateX25519Identity, identityToRecipient } from 'age-encryption'
import { errorText, MusterError } from '../../errors/index.ts'
import { sendRequest } from '../../system/http.ts'

// The configuration holds the token, and the applications the key to their secrets. So both cross the network encrypted to
// a key that the new machine has just made.

export const configRoute = '/config'
export const appsRoute = '/apps'

const retries = { times: 5, pauseMs: 3_000, timeoutMs: 60_000 }

/** Undefined if `recipient` is not a public key of age. */
export async function sealConfig(config: string, recipient: string): Promise<Uint8Array | undefined> {
  if (!/^age1[a-z\d]{58}$/.test(recipient)) return undefined
  try {
    const encrypter = new Encrypter()
    encrypter.addRecipient(recipient)
    return await encrypter.encrypt(config)
  } catch {
    return undefined
  }
}

export function sealApps(
  pack: AsyncIterable<Uint8Array>,
  recipient: string,
): Promise<ReadableStream<Uint8Array>> {
  const encrypter = new Encrypter()
  encrypter.addRecipient(recipient)
  return encrypter.encrypt(ReadableStream.from(pack))
}

export interface Fetched {
  readonly config: string
  /** Leaves the file empty if the server has none, or if it throws. */
  readonly saveApps: (path: string) => Promise<void>
}

/** Takes one place of a boot server's window. Throws ERR_NETBOOT_REFUSED. */
export async function fetchConfig(server: string, macs: string): Promise<Fetched> {
  const identity = await generateX25519Identity()
  const query = new URLSearchParams({ macs, recipient: await identityToRecipient(identity) })
  const decrypter = new Decrypter()
  decrypter.addIdentity(identity)
  const post = (route: string, signal: AbortSignal): Promise<IncomingMessage> =>
    sendRequest({ url: `${server}${route}?${query.toString()}`, method: 'POST', agent: false, signal })
  const config = await retried(async (signal) =>
    decrypter.decrypt(await buffer(await accepted(await post(configRoute, signal))), 'text'),
  )
  const saveApps = (path: string): Promise<void> =>
    retried(async (signal, onProgress) => {
      await using file = await open(path, 'w', 0o600)
      const response = await post(appsRoute, signal)
      if (response.statusCode === 404) return void response.resume()
      try {
        for await (const bytes of await decrypter.decrypt(ReadableStream.from(await accepted(response)))) {
          await file.writeFile(bytes)
          onProgress()
        }
      } catch (error) {
        response.destroy()
        await file.truncate()
        throw error
      }
    })
  return { config, saveApps }
}

async function accepted(response: IncomingMessage): Promise<AsyncIterable<Uint8Array>> {
  if (response.statusCode === 200) return response
  throw new MusterError('ERR_NETBOOT_REFUSED', {
    detail: (await buffer(response)).toString('latin1', 0, 200),
  })
}

/** An attempt ends when it makes no progress. */
async function retried<T>(work: (signal: AbortSignal, onProgress: () => void) => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    const stalled = new AbortController()
    using timer = setTimeout(() => stalled.abort(), retries.timeoutMs)
    try {
      return await work(stalled.signal, () => timer.refresh())
    } catch (error) {
      if (error instanceof MusterError) throw error
      if (attempt === retries.times)
        throw new MusterError('ERR_NETBOOT_REFUSED', { detail: errorText(error) })
      await sleep(retries.pauseMs)
    }
  }
}
