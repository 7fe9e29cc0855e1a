import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto'
import type { NodeId } from '../../core/model/ids.ts'
import type { RefusalCode } from '../../core/ports.ts'

// The handshake on a new stream. Both ends send at once. It is the same in every version of the message protocol, so
// that ends with different versions can still report the difference.
//
//   opener                               answerer
//     ── HELLO  magic, version, session, nonce, extension ──▶
//     ◀── HELLO ──────────────────────────────────
//     ── PROOF  hmac(key, role, both hellos, both ids) ──▶
//     ◀── PROOF ──────────────────────────────────
//     ── VERDICT  welcome | refused + code ──▶          each end: welcome only after a good proof
//     ◀── VERDICT ────────────────────────────────

const magic = Buffer.from('MSTR')
const sessionBytes = 8
const nonceBytes = 32
const helloBytes = magic.length + 4 + sessionBytes + nonceBytes

/** Stream protocol of admission and messages. The number is the version of this handshake and its frames. */
export const linkProtocol = '/muster/1'

/** No frame of the handshake is longer. */
export const admissionFrameBytesMax = 1_024

const refusalCodes: readonly RefusalCode[] = [
  'ForeignNetwork',
  'ProtocolVersion',
  'Garbage',
  'Flood',
  'Replay',
  'NotAdmitted',
]

/**
 * The details of a `NotAdmitted` verdict that the refused peer acts on. They are part of the protocol: every release
 * sends and compares exactly these strings.
 */
export const lockoutDetails: Readonly<Record<'Banned' | 'TokenRotated', string>> = {
  Banned: 'this machine was banned by the operator',
  TokenRotated: 'the token is an old one: this network has a new secret',
}

/** The first frame of each end. */
export interface Hello {
  readonly version: number
  /** Random for each start of an agent, hexadecimal. Distinguishes a peer that restarted from one that dials twice. */
  readonly session: string
  readonly nonce: Uint8Array
  /** Any further bytes. The proof covers them. */
  readonly extension?: Uint8Array | undefined
}

/** Writes and reads whole frames; `read` rejects when the stream ends. */
export interface FrameStream {
  read(): Promise<Uint8Array>
  write(frame: Uint8Array): Promise<void>
}

/** What one end needs for an admission. */
export interface AdmissionTerms {
  readonly self: NodeId
  readonly peer: NodeId
  readonly role: 'opener' | 'answerer'
  readonly key: Uint8Array
  readonly version: number
  readonly session: string
  readonly extension?: Uint8Array
  /** Set if the peer was cut off recently: it is refused, however good its proof. */
  readonly barred?: { readonly code: RefusalCode; readonly detail: string } | undefined
}

/** The result: the peer's session, or who refused and why. */
export type AdmissionResult =
  | { readonly kind: 'admitted'; readonly session: string; readonly extension: Uint8Array }
  | {
      readonly kind: 'refused'
      readonly by: 'us' | 'them'
      readonly code: RefusalCode
      readonly detail: string
    }

/** A random session id for one start of an agent. */
export function drawSession(): string {
  return randomBytes(sessionBytes).toString('hex')
}

/** Runs the whole exchange. Rejects only if the stream fails; a refusal is a result. */
export async function admit(stream: FrameStream, terms: AdmissionTerms): Promise<AdmissionResult> {
  const ownHello = encodeHello({
    version: terms.version,
    session: terms.session,
    nonce: randomBytes(nonceBytes),
    extension: terms.extension,
  })
  await stream.write(ownHello)
  const theirHello = await stream.read()
  const hello = decodeHello(theirHello)
  const early = judgeHello(hello, terms)
  if (early !== undefined) return await refuse(stream, early)

  const other = terms.role === 'opener' ? 'answerer' : 'opener'
  await stream.write(proof(terms, terms.role, ownHello, theirHello))
  const theirProof = await stream.read()
  const verdict = decodeVerdict(theirProof)
  if (verdict !== undefined && verdict !== 'welcome') return verdict
  if (!equal(theirProof, proof(terms, other, ownHello, theirHello))) {
    return await refuse(stream, {
      code: 'ForeignNetwork',
      detail: 'it does not have the admission key for this network token',
    })
  }

  await stream.write(encodeVerdict())
  const answer = decodeVerdict(await stream.read())
  if (answer === undefined) return { kind: 'refused', by: 'us', code: 'Garbage', detail: 'no verdict' }
  if (answer !== 'welcome') return answer
  return { kind: 'admitted', session: hello?.session ?? '', extension: theirHello.subarray(helloBytes) }
}

function judgeHello(
  hello: Hello | undefined,
  terms: AdmissionTerms,
): { code: RefusalCode; detail: string } | undefined {
  if (hello === undefined) return { code: 'Garbage', detail: 'its first frame is not a hello' }
  // The newer end decides, since it may support the older version: nodes are upgraded one at a time.
  if (hello.version < terms.version) {
    return {
      code: 'ProtocolVersion',
      detail: `protocol version ${hello.version} is too old for version ${terms.version}`,
    }
  }
  return terms.barred
}

async function refuse(
  stream: FrameStream,
  refusal: { readonly code: RefusalCode; readonly detail: string },
): Promise<AdmissionResult> {
  // The peer may be gone already. Our own verdict stands.
  await stream.write(encodeVerdict(refusal)).catch(() => undefined)
  return { kind: 'refused', by: 'us', ...refusal }
}

export function encodeHello(hello: Hello): Uint8Array {
  const out = Buffer.alloc(helloBytes)
  magic.copy(out)
  out.writeUInt32BE(hello.version, magic.length)
  out.write(hello.session, magic.length + 4, 'hex')
  out.set(hello.nonce, magic.length + 4 + sessionBytes)
  return Buffer.concat([out, hello.extension ?? new Uint8Array()])
}

/** Undefined for anything that is not a hello. The extension is left out. */
export function decodeHello(frame: Uint8Array): Hello | undefined {
  const view = Buffer.from(frame.buffer, frame.byteOffset, frame.byteLength)
  if (view.length < helloBytes || !view.subarray(0, magic.length).equals(magic)) return undefined
  const at = magic.length + 4
  return {
    version: view.readUInt32BE(magic.length),
    session: view.subarray(at, at + sessionBytes).toString('hex'),
    nonce: Uint8Array.from(view.subarray(at + sessionBytes, helloBytes)),
  }
}

/** HMAC-SHA256 bound to the role (no reflection), both nonces (no replay) and both ids (no relay). */
function proof(
  terms: AdmissionTerms,
  role: AdmissionTerms['role'],
  ownHello: Uint8Array,
  theirHello: Uint8Array,
): Uint8Array {
  const opening = terms.role === 'opener'
  const mac = createHmac('sha256', terms.key)
  for (const part of [
    `muster admission 1 ${role}`,
    opening ? terms.self : terms.peer,
    opening ? terms.peer : terms.self,
    opening ? ownHello : theirHello,
    opening ? theirHello : ownHello,
  ]) {
    const bytes = typeof part === 'string' ? Buffer.from(part) : part
    const length = Buffer.alloc(4)
    length.writeUInt32BE(bytes.byteLength)
    mac.update(length).update(bytes)
  }
  return mac.digest()
}

function equal(a: Uint8Array, b: Uint8Array): boolean {
  return a.byteLength === b.byteLength && timingSafeEqual(a, b)
}

function encodeVerdict(refusal?: { readonly code: RefusalCode; readonly detail: string }): Uint8Array {
  return Buffer.from(refusal === undefined ? 'VERDICT welcome' : `VERDICT ${refusal.code} ${refusal.detail}`)
}

function decodeVerdict(
  frame: Uint8Array,
): 'welcome' | Extract<AdmissionResult, { kind: 'refused' }> | undefined {
  const [head, code, ...detailParts] = Buffer.from(frame).toString().split(' ')
  if (head !== 'VERDICT') return undefined
  if (code === 'welcome') return 'welcome'
  const known = refusalCodes.find((candidate) => candidate === code) ?? 'NotAdmitted'
  const detail = detailParts.join(' ').slice(0, 256)
  const lockout = (['Banned', 'TokenRotated'] as const).find((each) => lockoutDetails[each] === detail)
  return { kind: 'refused', by: 'them', code: lockout ?? known, detail }
}
