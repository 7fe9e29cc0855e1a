// Proves which numbers and groups a new user gets.
import { expect, it } from 'vitest'
import { planAccounts } from '../../../src/os/boot/accounts.ts'

const means = {
  hash: (password: string): string => password,
  hasProgram: (path: string) => path !== '/bin/fish',
}

it('who wants no group of the same name belongs to `users`', () => {
  const files = { passwd: '', group: 'users:x:100:\n', shadow: '', gshadow: '' }
  const wanted = [{ name: 'a', no_user_group: true }, { name: 'b' }]
  const plan = planAccounts(files, wanted, means)
  expect(plan.files.passwd).toBe('a:x:1000:100::/home/a:/bin/bash\nb:x:1001:1001::/home/b:/bin/bash\n')
  expect(plan.files.group).toBe('users:x:100:\nb:x:1001:\n')
})

it('no two have one number: the later one could do what the other may', () => {
  const files = { passwd: 'root:x:0:0::/root:/bin/bash\n', group: '', shadow: '', gshadow: '' }
  const wanted = [
    { name: 'admin' },
    { name: 'backup', uid: 1000 },
    { name: 'second', uid: 1000 },
    { name: 'toor', uid: 0 },
  ]
  const { files: made, problems } = planAccounts(files, wanted, means)
  const numbers = made.passwd.split('\n').map((line) => line.split(':').slice(0, 3).join(':'))
  expect(numbers).toEqual(['root:x:0', 'admin:x:1001', 'backup:x:1000', 'second:x:1002', 'toor:x:1003', ''])
  expect(problems.map(({ user, message }) => `${user} ${message}`)).toEqual([
    'second gets uid 1002, because 1000 belongs to backup',
    'toor gets uid 1003, because 0 belongs to root',
  ])
})

it('a login shell that the machine lacks would lock the user out: bash takes its place', () => {
  const files = { passwd: '', group: '', shadow: '', gshadow: '' }
  const { files: made, problems } = planAccounts(
    files,
    [
      { name: 'a', shell: '/bin/fish' },
      { name: 'b', shell: '/bin/dash' },
    ],
    means,
  )
  expect(made.passwd).toBe('a:x:1000:1000::/home/a:/bin/bash\nb:x:1001:1001::/home/b:/bin/dash\n')
  expect(problems).toMatchObject([{ user: 'a', severity: 'warning' }])
})
