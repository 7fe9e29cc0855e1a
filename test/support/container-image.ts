import { readFileSync, writeFileSync } from 'node:fs'
import { sha256 } from '../../src/system/sha256.ts'
import { tarBytes, tarEnd } from '../../src/system/tar.ts'

export function tarOf(files: Readonly<Record<string, string | Buffer>>): Buffer {
  const entries = Object.entries(files).map(([path, content]) =>
    tarBytes({ path, kind: 'file', mode: 0o755, content: Buffer.from(content) }, 0),
  )
  return Buffer.concat([...entries, tarEnd])
}

export const ownArchitecture: 'amd64' | 'arm64' = process.arch === 'arm64' ? 'arm64' : 'amd64'

export function configOf(layers: readonly Buffer[], architecture: string = ownArchitecture): string {
  const rootfs = { type: 'layers', diff_ids: layers.map((layer) => `sha256:${sha256(layer)}`) }
  return JSON.stringify({ architecture, os: 'linux', config: { Cmd: ['/busybox', 'sh', '/start'] }, rootfs })
}

/** Writes an image of one layer, as `docker save` does. */
export function saveImage(path: string, name: string, files: Parameters<typeof tarOf>[0]): void {
  const layer = tarOf(files)
  const manifest = JSON.stringify([{ Config: 'config.json', RepoTags: [name], Layers: ['layer.tar'] }])
  writeFileSync(
    path,
    tarOf({ 'layer.tar': layer, 'config.json': configOf([layer]), 'manifest.json': manifest }),
  )
}

/** The files of an image that serves this text on port 80. Needs busybox-static. */
export function webServer(text: string): Parameters<typeof tarOf>[0] {
  return {
    busybox: readFileSync('/bin/busybox'),
    'www/index.html': text,
    start: 'exec /busybox httpd -f -h /www',
  }
}
