extends: default
rules:
  line-length: {max: 120}
  document-start: disable
  truthy: {check-keys: false}
ignore: .build/
