import { buffer } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { Decrypter, Encrypter, generateX25519Identity, identityToRecipient } from 'age-encryption'
import { errorText, MusterError } from '../../errors/index.ts'
import { sendRequest } from '../../system/http.ts'

// The configuration holds the token, so it crosses the network encrypted to a key that the new machine has just made.

export const configRoute = '/config'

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

/** Takes one place of a boot server's window. Throws ERR_NETBOOT_REFUSED. */
export async function fetchConfig(server: string, macs: string): Promise<string> {
  const identity = await generateX25519Identity()
  const query = new URLSearchParams({ macs, recipient: await identityToRecipient(identity) })
  const decrypter = new Decrypter()
  decrypter.addIdentity(identity)
  for (let attempt = 1; ; attempt++) {
    try {
      const url = `${server}${configRoute}?${query.toString()}`
      const signal = AbortSignal.timeout(retries.timeoutMs)
      const response = await sendRequest({ url, method: 'POST', agent: false, signal })
      const body = await buffer(response)
      if (response.statusCode !== 200)
        throw new MusterError('ERR_NETBOOT_REFUSED', { detail: body.toString('latin1', 0, 200) })
      return await decrypter.decrypt(body, 'text')
    } catch (error) {
      if (error instanceof MusterError) throw error
      if (attempt === retries.times)
        throw new MusterError('ERR_NETBOOT_REFUSED', { detail: errorText(error) })
      await sleep(retries.pauseMs)
    }
  }
}
