// Proves that `lab image` makes what it was asked for, and nothing from a bad wish.
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { labImageIn } from '../../src/lab/machine/lab-image.ts'
import { muster } from './fake-agent.ts'

let directory: string
beforeEach(() => void (directory = mkdtempSync(join(tmpdir(), 'muster-lab-image-'))))
afterEach(() => rmSync(directory, { recursive: true, force: true }))

it('takes the version from the name of the directory, and notes on which hosts the image fails', async () => {
  const path = join(directory, '1.2.0')
  expect(await muster(['lab', 'image', path, '--fault', 'hang', '--fault', 'panic:2'])).toMatchObject({
    code: 0,
    stderr: `version 1.2.0 is in dir:${path}\n`,
  })
  expect(labImageIn(readFileSync(join(path, 'root.img')))).toEqual({
    version: '1.2.0',
    faults: { 0: 'hang', 2: 'panic' },
  })
})

it.each([
  [['--fault', 'slow'], 'use one of panic, hang, no-network, no-k3s'],
  [['--fault', 'hang:h2'], '--fault must be a whole number'],
  [['--version', '1+2'], 'use letters, digits, dots and hyphens'],
])('writes nothing for %s', async (flags, detail) => {
  const { code, stderr } = await muster(['lab', 'image', join(directory, 'new'), ...flags])
  expect({ code, stderr }).toMatchObject({ code: 2, stderr: expect.stringContaining(detail) })
  expect(readdirSync(directory)).toEqual([])
})

it('leaves files alone that are there already', async () => {
  mkdirSync(join(directory, 'mine'))
  writeFileSync(join(directory, 'mine/root.img'), 'mine')
  expect((await muster(['lab', 'image', join(directory, 'mine')])).stderr).toContain('use a new directory')
  expect(readFileSync(join(directory, 'mine/root.img'), 'utf8')).toBe('mine')
})

it('starts no lab with what is no image for labs', async () => {
  const { code, stderr } = await muster(['lab', 'up', '--name', 'none', '--image', directory])
  expect(code).toBe(1)
  expect(stderr).toContain('create one with `muster lab image`')
})
