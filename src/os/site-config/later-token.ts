import { tokenPrimitives } from '../../adapters/crypto.ts'
import { readConfig } from '../../config/index.ts'
import { keysOf } from '../../core/token/key-schedule.ts'
import { formatToken, parseToken } from '../../core/token/text.ts'
import type { NetworkToken } from '../../core/token/token.ts'

// The token in a site's file, and how a later one takes its place.

/** The token that a node was configured with, and the one that its cluster has now. */
export interface TokenChange {
  readonly from: string
  readonly to: string
}

/** Where the agent keeps that, in its state directory. */
export const tokenChangeFile = 'token.json'

/** The token that a site's file has in it; undefined: none that can be read. */
export function tokenIn(text: string): NetworkToken | undefined {
  return parsed(writtenIn(text))
}

/** Id of the network of a token; undefined: it cannot be read. */
export function networkOf(written: string): string | undefined {
  const token = parsed(written)
  return token && keysOf(token, tokenPrimitives).networkId
}

/** A token in the form in which muster prints it; undefined: it cannot be read. */
export function canonical(written: string): string | undefined {
  const token = parsed(written)
  return token && formatToken(token, tokenPrimitives)
}

/** A site's file with a later token of its network. Any other token, or the same one, leaves it as it is. */
export function withLaterToken(text: string, token: string): string {
  const written = writtenIn(text)
  const isLater = networkOf(written) === networkOf(token) && canonical(written) !== canonical(token)
  return isLater ? withValue(text, written, token) : text
}

/** The text with another token or voucher in place of one that may be folded over several lines. */
export function withValue(text: string, written: string, value: string): string {
  const characters = written.match(/\S/g)?.map((one) => one.replace(/\W/, '\\$&')) ?? []
  return text.replaceAll(new RegExp(characters.join(String.raw`[\s\\]*`), 'g'), value)
}

function writtenIn(text: string): string {
  return readConfig([{ path: 'site.yaml', text }], 'agent').config?.token ?? ''
}

function parsed(written: string): NetworkToken | undefined {
  const result = parseToken(written, tokenPrimitives)
  return result.ok ? result.token : undefined
}
