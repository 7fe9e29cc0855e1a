name: Feature request
description: Your site needs something that muster cannot do.
labels: [enhancement]
body:
  - type: textarea
    attributes:
      label: What are you trying to achieve?
    validations: { required: true }
  - type: textarea
    attributes:
      label: How do you do it today?
      description: If another system does it well, say which.
