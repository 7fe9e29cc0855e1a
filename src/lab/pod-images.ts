import { hash } from 'node:crypto'
import { mkdirSync, readFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type NewEntry, tarBytes, tarEnd } from '../system/tar.ts'
import { mustRun, run } from './run.ts'
import { pathOfTool } from './tools.ts'

// A lab reaches no registry, so its container images are made of this machine's programs.

/** The first process of a container ignores a signal unless it has a handler. */
const pause = '#!/bin/sh\ntrap "exit 0" TERM INT\nwhile :; do sleep 86400 & wait; done\n'

/** Writes an archive, as `docker save` would, with `busybox:lab` for users and the images that the double runs. */
export async function writePodImages(directory: string, kubernetes: string, toolRoot: string): Promise<void> {
  const busybox = pathOfTool('busybox', toolRoot) ?? ''
  const applets = (await mustRun([busybox, '--list']))
    .trim()
    .split('\n')
    .filter((name) => name !== 'busybox')
  const base = blobOf(
    archiveOf([
      ...(await programAt('bin/busybox', busybox)),
      ...applets.map((name): NewEntry => ({
        path: `bin/${name}`,
        kind: 'symlink',
        mode: 0o777,
        target: 'busybox',
      })),
      { path: 'tmp', kind: 'directory', mode: 0o1777 },
      fileAt('pause', Buffer.from(pause)),
    ]),
  )
  const coreDns = blobOf(archiveOf(await programAt('coredns', join(kubernetes, 'coredns'))))
  const nft = blobOf(archiveOf(await programAt('bin/nft', pathOfTool('nft', toolRoot) ?? '')))
  const images = [
    imageOf('busybox', [base], { Cmd: ['sh'] }),
    imageOf('pause', [base], { Entrypoint: ['/pause'], User: '65535:65535' }),
    imageOf('coredns', [coreDns], { Entrypoint: ['/coredns'] }),
    imageOf('nftables', [base, nft], { Cmd: ['sh'] }),
  ]
  const manifest = fileAt('manifest.json', Buffer.from(JSON.stringify(images.map(({ listed }) => listed))))
  mkdirSync(directory, { recursive: true })
  await writeFile(
    join(directory, 'lab.tar'),
    archiveOf([base, coreDns, nft, ...images.map(({ blob }) => blob), manifest]),
  )
}

function imageOf(
  name: string,
  layers: readonly NewEntry[],
  config: object,
): { blob: NewEntry; listed: object } {
  const digests = layers.map(({ path }) => path)
  const described = {
    architecture: process.arch === 'x64' ? 'amd64' : process.arch,
    os: 'linux',
    config: { Env: ['PATH=/bin'], ...config },
    rootfs: { type: 'layers', diff_ids: digests.map((digest) => `sha256:${digest}`) },
  }
  const blob = blobOf(Buffer.from(JSON.stringify(described)))
  return { blob, listed: { Config: blob.path, RepoTags: [`${name}:lab`], Layers: digests } }
}

/** A program with its shared libraries. */
async function programAt(path: string, program: string): Promise<readonly NewEntry[]> {
  const libraries = (await run(['ldd', program])).stdout.match(/\/\S+/g) ?? []
  return [
    fileAt(path, readFileSync(program)),
    ...libraries.map((each) => fileAt(each.slice(1), readFileSync(each))),
  ]
}

/** A file that is named by its digest. */
function blobOf(content: Buffer): NewEntry {
  return fileAt(hash('sha256', content), content)
}

function fileAt(path: string, content: Buffer): NewEntry {
  return { path, kind: 'file', mode: 0o755, content }
}

function archiveOf(entries: readonly NewEntry[]): Buffer {
  return Buffer.concat([...entries.map((entry) => tarBytes(entry, 0)), tarEnd])
}
