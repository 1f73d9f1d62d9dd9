# Everything here runs in a virtual environment that make builds itself: only Python 3.11 or newer and its venv are needed.
# PYTHON=python3.15 make test   takes another interpreter.

# The version in .python-version comes first, and then the system's Python, on which the packages and images run.
usable = $(1) -c 'import ensurepip, sys; assert sys.version_info >= (3, 11); print(sys.executable)' 2>/dev/null
PYTHON ?= $(shell $(call usable,python$$(cat .python-version)) || $(call usable,/usr/bin/python3) || echo python3)
# With this set, each pytest process would compile its plug-ins again.
unexport PYTHONDONTWRITEBYTECODE
VENV := .venv
BIN := $(VENV)/bin
# The versions that the packages and images ship, and those of the tools. Not all of them exist for other systems.
LOCK := distribution/development.lock
LOCKED := $(if $(filter Linux,$(shell uname)),PIP_CONSTRAINT=$(LOCK) PIP_BUILD_CONSTRAINT=$(LOCK))
PIP := $(LOCKED) $(BIN)/python -m pip install --disable-pip-version-check --progress-bar off
# Installs the project with the extras $(1), and prints one line for each package. pip's errors go to standard error.
pip_install = { $(PIP) --editable '.[$(1)]' || echo failed; } | while read -r word what rest; do case $$word in \
	Collecting) echo "  fetching $$what";; Installing) [ $$what != collected ] || echo "  installing them";; failed) exit 1;; esac; done
COMPILE = $(BIN)/uv pip compile pyproject.toml - --python-version 3.11 --quiet --no-annotate --custom-compile-command 'make lock' $(ARGS)
COMMA := ,
# Large parts of the libraries that the tests do not import, or that are native code already.
NOT_IMPORTED := /site-packages/(.*/(tests|_tests|SelfTest)|mypyc?|libcst|textual|pygments/lexers|playwright/async_api)/
EMPTY := $(VENV)/.empty
RUN := $(VENV)/.run
DEV := $(VENV)/.dev
BENCH := $(VENV)/.bench
SEED ?= 1
SEEDS ?= 1..100
MINUTES ?= 5
ROUNDS ?= 200
BINDIR ?= /usr/local/bin
CHECK ?= bash .ci/run

.DEFAULT_GOAL := help
.PHONY: help demo test test-all proofs proof-mutants sim houses torture damage soak bench bench-quick lint types contracts reference picture screenshot vendor lock docs build dist release clean install compose-kv dev

help: ## this list
	@awk -F ':.*## ' '/^[a-z%-]+:.*## / { sub("%", "PART", $$1); printf "  make %-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

install: $(RUN) ## build .venv, a virtual environment with kv and the agents
	@echo "make: $(VENV) is ready; '. $(BIN)/activate' puts kv on your path"

dev: $(DEV) ## the same, plus the tools for tests, checks and documentation

compose-kv: $(RUN) ## put kv into BINDIR=/usr/local/bin, for the containers of compose/host
	@settings="$${XDG_CONFIG_HOME:-$$HOME/.config}/kvnode"; [ ! -f compose/host/.env ] || { mkdir -p "$$settings" && ln -sf "$(CURDIR)/compose/host/.env" "$$settings/containers.env"; }
	@[ $(BINDIR)/kv -ef $(BIN)/kv ] || $$(test -w $(BINDIR) || echo sudo) ln -sf "$(CURDIR)/$(BIN)/kv" $(BINDIR)/kv
	@echo "make: $(BINDIR)/kv is ready; if kv is an alias in your shell, remove that"

$(EMPTY):
	@command -v $(PYTHON) >/dev/null || { echo "make: $(PYTHON) is missing; on Debian: apt-get install python3 python3-venv" >&2; exit 1; }
	@$(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 11))' || { echo "make: $$($(PYTHON) --version) is too old, 3.11 or newer is needed: make PYTHON=python3.11" >&2; exit 1; }
	@$(PYTHON) -c 'import ensurepip, venv' 2>/dev/null || { echo "make: Python's venv is missing; on Debian: apt-get install python3-venv" >&2; exit 1; }
	@echo "make: building $(VENV); this takes a minute or two, once"
	@test -x $(BIN)/python || $(PYTHON) -m venv $(VENV)
	@touch $@

$(RUN): pyproject.toml $(LOCK) | $(EMPTY)
	@$(call pip_install,all)
	@$(BIN)/python -m compileall -q -j0 kvnode kvhouse agents
	@touch $@

# Collecting the tests compiles them, which each of pytest's workers would otherwise do at the same time.
# A test that cannot be collected is reported when the tests run.
$(DEV): pyproject.toml $(LOCK) | $(EMPTY)
	@echo "make: installing the development tools; this takes a minute"
	@$(LOCKED) $(BIN)/python .ci/install.py --editable '.[all,dev]' || { echo "make: using pip instead"; $(call pip_install,all$(COMMA)dev); }
	@echo "make: compiling the libraries and the tests"
	@$(BIN)/pytest -n0 --collect-only >/dev/null 2>&1 & \
	$(BIN)/python -W ignore -m compileall -qq -x '$(NOT_IMPORTED)' kvnode kvhouse agents $(VENV)/lib; wait
	@touch $(RUN) $@

$(BENCH): $(RUN)
	@echo "make: installing the clients of the other systems"
	@$(call pip_install,all$(COMMA)bench)
	@touch $@

demo: $(RUN) ## a simulated house through a storm and a power cut; ARGS=--web shows a larger one in your browser
	@$(BIN)/kv demo $(ARGS)

test: $(DEV) ## run the quick tests; TESTS=tests/agents/knx runs those of one part, with its slow ones
	@$(BIN)/pytest $(or $(TESTS),--speed quick)

test-all: $(DEV) ## run the quick and the slow tests
	@$(BIN)/pytest

proofs: $(DEV) ## run the shards of long tests that are due, or SHARDS='twin-1 hass', as root; SINCE=main only lists those for your change
	@bash .ci/proofs $(if $(SINCE),--since=$(SINCE)) $(ARGS) $(SHARDS)

# These share one container engine, or print figures.
proof-package proof-arm64 proof-app_backup proof-debian_13 proof-app_move proof-mosquitto_move proof-one_installation proof-three_hosts proof-containers proof-machines proof-downloads proof-house_upgrade proof-life proof-deb proof-failover proof-laws: PROOF_OPTIONS := -n0
proof-%: $(DEV) ## run the long tests of one kind of agent or part, such as proof-onewire or proof-store
	@found=$$(find tests -name '$*' -type d -o -name 'test_$*.py' -o -name 'test_$*_*.py'); \
	[ -n "$$found" ] || { echo "make: no test folder or file is named $*" >&2; exit 1; }; \
	$(BIN)/pytest -m proof $(PROOF_OPTIONS) $$found || { [ $$? = 5 ] && echo "make: $* has no long tests"; }

proof-mutants: $(DEV) ## do the tests notice 100 wrong lines, drawn with SEED=1? ARGS=--survivors runs those again
	@PYTHONHASHSEED=1 $(BIN)/python -m tests.mutants --seed $(SEED) $(ARGS)

sim: $(DEV) ## simulate random clusters, SEEDS=1..100, and check all laws
	@$(BIN)/python -m tests.harness.sim --seeds $(SEEDS)

houses: $(DEV) ## simulate random houses with agents and devices, SEEDS=1..100, and check all laws
	@$(BIN)/python -m kvhouse.testing --seeds $(SEEDS)

torture: $(DEV) ## real nodes under load, killed and cut off for MINUTES=5; with namespaces if run as root
	@$(BIN)/python -m tests.harness.torture --minutes $(MINUTES)

damage: $(DEV) ## real nodes whose stores are broken, ROUNDS=200 times: do they heal?
	@$(BIN)/python -m tests.harness.damage_run --rounds $(ROUNDS)

soak: $(DEV) ## real nodes under load and churn for MINUTES=5: does anything grow?
	@$(BIN)/python -m tests.harness.soak --minutes $(MINUTES)

bench: $(BENCH) ## measure side by side with redis, nats, etcd, mosquitto, where installed; half an hour
	@$(BIN)/python -m bench $(ARGS)

bench-quick: $(BENCH) ## the same in one short round
	@$(BIN)/python -m bench --quick $(ARGS)

lint: $(DEV) ## style and likely bugs
	@$(BIN)/ruff check .
	@$(BIN)/ruff format --check .

types: $(DEV) ## mypy, strict
	@$(BIN)/mypy

contracts: $(DEV) ## check the import rules
	@PYTHONPATH=agents $(BIN)/lint-imports --no-logo

reference: $(DEV) ## regenerate the reference and agent pages
	@$(BIN)/python docs/make_reference.py
	@$(BIN)/python docs/make_kinds.py
	@$(BIN)/python docs/make_client.py
	@$(BIN)/python docs/generate_cli.py
	@$(BIN)/python docs/make_agents.py

picture: $(DEV) ## run the demo and draw its output as docs/demo.svg
	@$(BIN)/python docs/make_picture.py

screenshot: $(DEV) ## photograph the family's house in Chromium, as root: docs/web.png and docs/pictures/web
	@PYTHONPATH=. $(BIN)/python docs/make_screenshot.py

vendor: ## bundle Lit, uPlot and Lucide for the web interface from their lock file; needs npm
	@bash agents/kvagents/web/vendor/build.sh

# Used as constraints, requirements.lock has wheels for Python 3.11 to 3.14 on amd64 and arm64; orjson has none for 3.15,
# which is why .python-version says 3.14.
# To check a version: uv pip compile pyproject.toml --extra all --constraints distribution/requirements.lock
#   --only-binary :all: --python-version 3.14 --python-platform aarch64-manylinux_2_36
# The target does not depend on $(DEV), which cannot be built while the locks contradict pyproject.toml.
lock: ## update the lock files after a change of pyproject.toml; ARGS=--upgrade takes the newest versions
	@echo pip | $(COMPILE) --extra all --python-platform aarch64-manylinux_2_36 -o distribution/requirements.lock
	@echo editables | $(COMPILE) --all-extras --python-platform x86_64-manylinux_2_36 --constraints distribution/requirements.lock -o $(LOCK)

docs: $(DEV) ## the documentation as a site in site/
	@NO_MKDOCS_2_WARNING=1 $(BIN)/mkdocs build --strict

build: $(DEV) ## wheel and source archive in dist/
	@$(BIN)/python -m build --no-isolation

dist: $(DEV) ## the same, with the lock, Debian packages, the Compose archive, the Home Assistant app and checksums
	@$(BIN)/python -m distribution.dist $(ARGS)

release: $(DEV) ## check everything, set VERSION=, record its fixtures, commit and tag
	@$(BIN)/python -m distribution.release '$(VERSION)' --check '$(CHECK)'

clean: ## remove everything that was built, including .venv
	@rm -rf $(VENV) build dist site .mypy_cache .pytest_cache .ruff_cache .hypothesis .import_linter_cache
