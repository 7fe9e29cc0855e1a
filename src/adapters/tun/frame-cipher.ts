import { createCipheriv, createDecipheriv, createSecretKey } from 'node:crypto'
import type { KeyObject } from 'node:crypto'
import koffi from 'koffi'
import { frameHeaderBytes, frameTagBytes } from '../../core/overlay/frame.ts'
import type { NativeBytes } from './native-bytes.ts'
import { nativeBytes } from './native-bytes.ts'

const algorithm = 'aes-256-gcm'
/** Four zero bytes and the counter. */
const nonceBytes = 12

// openssl/evp.h
const getTag = 0x10
const setTag = 0x11

/** AES-256-GCM with the key of one direction. It either seals or opens. */
export interface FrameCipher {
  /**
   * Puts a packet, sealed, and its tag behind the header of the frame that begins at `to`. A counter is used once per
   * key.
   */
  seal(counter: number, packet: NativeBytes, at: number, size: number, frame: NativeBytes, to: number): void
  /** Puts the packet of so many bytes in the frame at `at` to `to`; false if the frame was not sealed with this key. */
  open(
    counter: number,
    frame: NativeBytes,
    at: number,
    size: number,
    packet: NativeBytes,
    to: number,
  ): boolean
}

export function createFrameCipher(key: Uint8Array, use: 'seal' | 'open'): FrameCipher {
  const ssl = openSsl()
  if (ssl === null) return new NodeCipher(key)
  return new OpenSslCipher(ssl, use === 'seal' ? ssl.sealInit : ssl.openInit, key)
}

const nonce = nativeBytes(nonceBytes)
const nonceView = new DataView(nonce.bytes.buffer, nonce.bytes.byteOffset)

function setNonce(counter: number): void {
  nonceView.setUint32(nonceBytes - 8, Math.floor(counter / 2 ** 32))
  nonceView.setUint32(nonceBytes - 4, counter >>> 0)
}

/** What AES-256-GCM needs of OpenSSL. Pointers are numbers. */
interface OpenSsl {
  readonly newContext: () => number
  readonly freeContext: (context: number) => void
  readonly aes256Gcm: () => number
  readonly sealInit: Init
  readonly openInit: Init
  readonly sealUpdate: Update
  readonly openUpdate: Update
  readonly sealFinal: Final
  readonly openFinal: Final
  readonly control: (context: number, type: number, size: number, value: number) => number
  readonly clearErrors: () => void
}

type Init = (context: number, cipher: number, engine: number, key: number, nonce: number) => number
type Update = (context: number, to: number, written: number, from: number, size: number) => number
type Final = (context: number, to: number, written: number) => number

/** Null: this Node hides its OpenSSL. */
let loaded: OpenSsl | null | undefined

function openSsl(): OpenSsl | null {
  if (loaded === undefined) loaded = load()
  return loaded
}

function load(): OpenSsl | null {
  const node = koffi.load(null)
  const init = '(uintptr_t context, uintptr_t cipher, uintptr_t engine, uintptr_t key, uintptr_t nonce)'
  const update = '(uintptr_t context, uintptr_t to, uintptr_t written, uintptr_t from, int size)'
  const final = '(uintptr_t context, uintptr_t to, uintptr_t written)'
  try {
    return {
      newContext: node.func('uintptr_t EVP_CIPHER_CTX_new()'),
      freeContext: node.func('void EVP_CIPHER_CTX_free(uintptr_t context)'),
      aes256Gcm: node.func('uintptr_t EVP_aes_256_gcm()'),
      sealInit: node.func(`int EVP_EncryptInit_ex${init}`),
      openInit: node.func(`int EVP_DecryptInit_ex${init}`),
      sealUpdate: node.func(`int EVP_EncryptUpdate${update}`),
      openUpdate: node.func(`int EVP_DecryptUpdate${update}`),
      sealFinal: node.func(`int EVP_EncryptFinal_ex${final}`),
      openFinal: node.func(`int EVP_DecryptFinal_ex${final}`),
      control: node.func('int EVP_CIPHER_CTX_ctrl(uintptr_t context, int type, int size, uintptr_t value)'),
      clearErrors: node.func('void ERR_clear_error()'),
    }
  } catch {
    return null
  }
}

/** A context is freed with its cipher. */
const contexts = new FinalizationRegistry<number>((context) => loaded?.freeContext(context))
/** Where OpenSSL says how much it wrote: in this mode always as much as it was given. */
const written = nativeBytes(4)

/**
 * Keeps a context of OpenSSL. `node:crypto` makes one for each message, which costs several times what the encryption of
 * a packet does.
 */
class OpenSslCipher implements FrameCipher {
  readonly #ssl: OpenSsl
  readonly #context: number

  constructor(ssl: OpenSsl, init: Init, key: Uint8Array) {
    this.#ssl = ssl
    this.#context = ssl.newContext()
    contexts.register(this, this.#context)
    const copy = nativeBytes(key.length)
    copy.bytes.set(key)
    const isReady =
      init(this.#context, ssl.aes256Gcm(), 0, 0, 0) === 1 && init(this.#context, 0, 0, copy.address, 0) === 1
    copy.bytes.fill(0)
    if (!isReady) throw new Error('OpenSSL could not initialise AES-256-GCM')
  }

  seal(counter: number, packet: NativeBytes, at: number, size: number, frame: NativeBytes, to: number): void {
    const ssl = this.#ssl
    const context = this.#context
    const header = frame.address + to
    const body = header + frameHeaderBytes
    setNonce(counter)
    ssl.sealInit(context, 0, 0, 0, nonce.address)
    ssl.sealUpdate(context, 0, written.address, header, frameHeaderBytes)
    if (size > 0) ssl.sealUpdate(context, body, written.address, packet.address + at, size)
    ssl.sealFinal(context, body + size, written.address)
    ssl.control(context, getTag, frameTagBytes, body + size)
  }

  open(
    counter: number,
    frame: NativeBytes,
    at: number,
    size: number,
    packet: NativeBytes,
    to: number,
  ): boolean {
    const ssl = this.#ssl
    const context = this.#context
    const header = frame.address + at
    const body = header + frameHeaderBytes
    setNonce(counter)
    ssl.openInit(context, 0, 0, 0, nonce.address)
    ssl.openUpdate(context, 0, written.address, header, frameHeaderBytes)
    if (size > 0) ssl.openUpdate(context, packet.address + to, written.address, body, size)
    ssl.control(context, setTag, frameTagBytes, body + size)
    if (ssl.openFinal(context, packet.address + to + size, written.address) === 1) return true
    // Node would take an error that is left for one of its own.
    ssl.clearErrors()
    return false
  }
}

/** The same by `node:crypto`. */
export class NodeCipher implements FrameCipher {
  /** Not the raw bytes: Node throws and catches two errors each time before it makes a cipher of those. */
  readonly #key: KeyObject

  constructor(key: Uint8Array) {
    this.#key = createSecretKey(key)
  }

  seal(counter: number, packet: NativeBytes, at: number, size: number, frame: NativeBytes, to: number): void {
    setNonce(counter)
    const cipher = createCipheriv(algorithm, this.#key, nonce.bytes.subarray(0, nonceBytes))
    const body = to + frameHeaderBytes
    cipher.setAAD(frame.bytes.subarray(to, body))
    frame.bytes.set(cipher.update(packet.bytes.subarray(at, at + size)), body)
    cipher.final()
    frame.bytes.set(cipher.getAuthTag(), body + size)
  }

  open(
    counter: number,
    frame: NativeBytes,
    at: number,
    size: number,
    packet: NativeBytes,
    to: number,
  ): boolean {
    setNonce(counter)
    const decipher = createDecipheriv(algorithm, this.#key, nonce.bytes.subarray(0, nonceBytes))
    const body = at + frameHeaderBytes
    decipher.setAAD(frame.bytes.subarray(at, body))
    decipher.setAuthTag(frame.bytes.subarray(body + size, body + size + frameTagBytes))
    const opened = decipher.update(frame.bytes.subarray(body, body + size))
    try {
      decipher.final()
    } catch {
      return false
    }
    packet.bytes.set(opened, to)
    return true
  }
}
