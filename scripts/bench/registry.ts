// Pulls an image from docker-registry on loopback, with TLS and a password: with muster, and with `skopeo copy`.
import { spawn } from 'node:child_process'
import { createHash, generateKeyPairSync, randomBytes, sign } from 'node:crypto'
import { once } from 'node:events'
import { appendFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'
import { smallImage } from '../../src/lab/machine/small-image.ts'
import { architectureOfMachine } from '../../src/os/install/machine-facts.ts'
import { encodeManifest } from '../../src/os/model/manifest.ts'
import { startRegistry } from '../../test/support/registry.ts'
import { leanStart } from '../lean-bundle.ts'
import type { Figure } from './figures.ts'

const mebibyte = 2 ** 20

/** A usual image, and one that shows whether memory grows with the size. */
const [usualMiB, largeMiB] = [256, 1_024]

export async function measureRegistry(runs: number, bundle: string): Promise<Figure[]> {
  await using registry = await startRegistry()
  const directory = mkdtempSync(join(tmpdir(), 'muster-bench-'))
  const at = (name: string): string => join(directory, name)
  /** Runs a command that writes into an empty directory `out`. */
  const timed = async (
    ...[program, ...words]: readonly string[]
  ): Promise<{ seconds: number; stdout: string }> => {
    rmSync(at('out'), { recursive: true, force: true })
    mkdirSync(at('out'))
    const begin = performance.now()
    const env = { ...process.env, DOCKER_CONFIG: registry.dockerConfig }
    const child = spawn(program!, words, { env, stdio: ['ignore', 'pipe', 'pipe'] })
    const [stdout, stderr] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'exit')])
    if (child.exitCode !== 0) throw new Error(`${program} failed: ${stderr}`)
    return { seconds: (performance.now() - begin) / 1_000, stdout }
  }
  try {
    const input = fileURLToPath(new URL('registry-pull.ts', import.meta.url))
    await build({
      input,
      platform: 'node',
      plugins: [leanStart()],
      output: { dir: at('pull'), entryFileNames: 'pull.mjs', chunkFileNames: '[name].mjs' },
    })
    const figures: Figure[] = []
    for (const sizeMiB of [usualMiB, largeMiB]) {
      const name = `${registry.host}/os:${sizeMiB}`
      writeImage(at('image'), sizeMiB)
      await timed(process.execPath, bundle, 'image', 'push', `oci:${name}`, '--image', at('image'))
      const { username, password } = registry.login
      const login = [
        `--src-creds=${username}:${password}`,
        `--src-cert-dir=${registry.dockerConfig}/certs.d/${registry.host}`,
      ]
      const results: { own: number; skopeo: number; peakMB: number }[] = []
      for (let run = 0; run < (sizeMiB === usualMiB ? runs : 1); run++) {
        const own = await timed(
          process.execPath,
          at('pull/pull.mjs'),
          `oci:${name}`,
          at('key.pem'),
          at('out'),
        )
        const skopeo = await timed(
          'skopeo',
          '--insecure-policy',
          'copy',
          ...login,
          `docker://${name}`,
          `dir:${at('out')}`,
        )
        results.push({ own: own.seconds, skopeo: skopeo.seconds, peakMB: Number(own.stdout) })
      }
      const what = `registry: pull of ${sizeMiB} MiB`
      figures.push(
        { what, unit: 's', values: results.map(({ own }) => own) },
        { what: `${what}, skopeo copy`, unit: 's', values: results.map(({ skopeo }) => skopeo) },
        {
          what: `${what}, against skopeo`,
          unit: 'x',
          goal: { of: 'p50', most: 1.1 },
          values: results.map(({ own, skopeo }) => own / skopeo),
        },
        {
          what: `${what}, peak memory`,
          unit: 'MB',
          goal: { of: 'max', most: 150 },
          values: results.map(({ peakMB }) => peakMB),
        },
      )
    }
    return figures
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

/** Writes an image whose root is random, and its keys beside it. */
function writeImage(directory: string, sizeMiB: number): void {
  const part = randomBytes(4_096)
  const about = { version: '1', epoch: 0, architecture: architectureOfMachine() }
  const { manifest, files } = smallImage({ ...about, data: part, kernel: part, loader: part })
  mkdirSync(directory, { recursive: true })
  for (const [name, bytes] of Object.entries(files)) writeFileSync(join(directory, name), bytes)
  const hash = createHash('sha256').update(files['root.img'])
  for (let written = 0; written < sizeMiB; written++) {
    const bytes = randomBytes(mebibyte)
    hash.update(bytes)
    appendFileSync(join(directory, 'root.img'), bytes)
  }
  const root = { bytes: files['root.img'].length + sizeMiB * mebibyte, sha256: hash.digest('hex') }
  const encoded = encodeManifest({ ...manifest, files: { ...manifest.files, 'root.img': root } })
  const { privateKey, publicKey } = generateKeyPairSync('ed25519')
  writeFileSync(join(directory, 'manifest.json'), encoded)
  writeFileSync(join(directory, 'manifest.sig'), sign(null, encoded, privateKey))
  writeFileSync(join(directory, '../signing.key'), privateKey.export({ type: 'pkcs8', format: 'pem' }))
  writeFileSync(join(directory, '../key.pem'), publicKey.export({ type: 'spki', format: 'pem' }))
}
