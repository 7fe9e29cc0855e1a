import { readFileSync } from 'node:fs'
import { basename } from 'node:path'
import { stripVTControlCharacters } from 'node:util'

/** The part of vitest's JSON report that is counted. */
export interface Report {
  readonly numPassedTests: number
  readonly testResults: readonly {
    readonly name: string
    readonly status: string
    /** Why the file failed as a whole. */
    readonly message: string
    readonly assertionResults: readonly {
      readonly status: string
      readonly fullName: string
      readonly failureMessages: readonly string[]
    }[]
  }[]
}

export function readReport(file: string): Report | undefined {
  try {
    return JSON.parse(readFileSync(file, 'utf8')) as Report
  } catch {
    return undefined
  }
}

/** What failed or did not run. */
export function failuresIn(report: Report, output: string): string[] {
  return [...report.testResults.flatMap(failuresOf), ...unhandledErrorsIn(output)].map(withoutLibraries)
}

/** For those who see only the end of the output: the first failures, without those that merely follow from them. */
export function inShort(failures: readonly string[]): string {
  const causes = failures.filter((text) => !text.endsWith('did not run'))
  const shown = (causes.length > 0 ? causes : failures).slice(0, 4)
  return shown.map((text) => text.slice(0, 1_200 / shown.length)).join('\n')
}

/** What was thrown outside any test. vitest prints it, and leaves it out of the JSON report. */
function unhandledErrorsIn(output: string): string[] {
  const section = /Vitest caught \d+ unhandled error[\s\S]*?(?= Test Files |$)/.exec(
    stripVTControlCharacters(output),
  )
  return section === null ? [] : [section[0].split('\n').filter(Boolean).slice(0, 60).join('\n')]
}

function failuresOf({ name, status, message, assertionResults }: Report['testResults'][number]): string[] {
  const failures = assertionResults
    .filter((test) => test.status !== 'passed')
    .map(
      (test) =>
        `${test.fullName}\n${test.status === 'failed' ? test.failureMessages.join('\n') : 'did not run'}`,
    )
  return status === 'failed' && message !== '' ? [`${basename(name)}\n${message}`, ...failures] : failures
}

/** The message of an error, indented, with only those lines of its stack that are the project's own. */
function withoutLibraries(text: string): string {
  const lines = text.trimEnd().split('\n')
  return lines.filter((line) => !/^ +at .*(node_modules|node:|new Promise)/.test(line)).join('\n    ')
}
