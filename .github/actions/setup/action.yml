name: Set up
description: Installs Rust, Go, Python, Node.js, a JDK and Maven, and frees disk space. The Makefile fetches all other tools.

runs:
  using: composite
  steps:
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e  # v7.0.0
      with:
        go-version-file: clients/go/go.mod
        # Root fills Go's cache, and the runner's user cannot save it.
        cache: false
    - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0  # v7.1.0
      with:
        python-version-file: .python-version
    - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce  # v7.2.0
      with:
        node-version: 26
    - uses: actions/setup-java@d1374f8ac74474200d16ef8ecee22c7ae7a51880  # v6.3.0
      with:
        distribution: temurin
        java-version: 25
    # The runner's Maven is too old for clients/jvm, but it can fetch a newer one.
    - run: |
        mvn --quiet --batch-mode dependency:copy -Dartifact="org.apache.maven:apache-maven:$MAVEN:tar.gz:bin" \
          -DoutputDirectory="$RUNNER_TEMP"
        tar -xzf "$RUNNER_TEMP/apache-maven-$MAVEN-bin.tar.gz" -C "$RUNNER_TEMP"
        echo "$RUNNER_TEMP/apache-maven-$MAVEN/bin" >>"$GITHUB_PATH"
      env:
        MAVEN: 3.10.3
      shell: bash
    # The runner's default compiler does not know the name C23.
    - run: sudo update-alternatives --install /usr/bin/cc cc /usr/bin/gcc-14 100
      shell: bash
    # GitHub promises 14 GB of free disk. The tools, caches and builds of all tests need nearly as much.
    - run: sudo rm -rf /usr/local/lib/android
      if: runner.environment == 'github-hosted'
      shell: bash
    - run: make toolchain
      shell: bash
    # Any other skipped test fails its job.
    - run: echo ALLOWED_SKIPS=.ci/allowed-skips.txt >>"$GITHUB_ENV"
      shell: bash
