# `make` lists the targets.
SHELL := /bin/bash
.DEFAULT_GOAL := help
.ONESHELL:
.SHELLFLAGS := -euo pipefail -c

LAB := scripts/with-environment lab
SCENARIOS := three_hosts

.PHONY: help
help: ## List the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-10s %s\n", $$1, $$2 }' Makefile

.PHONY: up
up: ## Start the lab cluster, or repair it. VOLUMES=yes adds filers
	@scripts/lab up

.PHONY: down
down: ## Remove the lab
	@scripts/lab down

.PHONY: status
status: ## Show addresses, pools, PostgreSQL, releases and problems
	@$(LAB) fab status

CHECKED := quick

.PHONY: test
test: ## Run the checks, and a cluster of three hosts
	@$(MAKE) --no-print-directory CHECKED=full check
	$(MAKE) --no-print-directory scenarios

.PHONY: check
check: check-image ## Run linters, unit and policy tests (about a minute)
	@scripts/host-packages tests
	scripts/check $(CHECKED)

.PHONY: coverage
coverage: env ## Report the unit tests' coverage, also as HTML in .cache/coverage
	@scripts/host-packages tests
	$(LAB) pytest tests/unit --numprocesses 3 --dist worksteal --cov --cov-report term --cov-report html

.PHONY: scenarios
scenarios: check-image
	@scripts/prove --short $(SCENARIOS)

.PHONY: scenario
scenario: env image ## Run one Molecule scenario: make scenario NAME=haproxy
	@scripts/molecule "$(NAME)" test

.PHONY: infra
infra: env ## Run tests/infra against the running lab
	@$(LAB) pytest tests/infra

.PHONY: prove
prove: env image ## Test every documented promise once, or only PART=1, 2 or 3, or STEPS='hosts growth'
	@scripts/host-packages tests
	scripts/prove $(if $(PART),--part $(PART)) $(STEPS)

.PHONY: stale
stale: ## Show which steps of `make prove` have passed with this source, and which are stale
	@scripts/prove --stale

.PHONY: soak
soak: env image ## Test with many rounds and seeds, large sizes, and a virtual machine. Takes STEPS too
	@scripts/host-packages tests
	scripts/prove --soak $(STEPS)

.PHONY: docs
docs: env ## Generate the reference pages of the manual
	@.venv/bin/python scripts/role-reference
	.venv/bin/python scripts/application_reference.py
	.venv/bin/python scripts/tier_reference.py
	.venv/bin/python scripts/alert_reference.py
	.venv/bin/python scripts/command_reference.py

.PHONY: manual
manual: env ## Serve the manual, with search, at http://localhost:8000
	@.venv/bin/zensical serve

.PHONY: env
env:
	@scripts/host-packages python
	scripts/python-environment

.PHONY: check-image
check-image: env
	@scripts/host-packages
	$(LAB) lab/image/build check

# For hosts with their own kernel. It takes minutes, and `make test` does not need it.
.PHONY: image
image: check-image
	@$(LAB) lab/image/build kernel

.PHONY: lock
lock: env ## Lock the dependencies of pyproject.toml in requirements.txt and tests/schema/requirements
	@lock() { .venv/bin/uv pip compile --quiet --generate-hashes --custom-compile-command 'make lock' "$$@"; }
	lock --universal --group dev pyproject.toml -o requirements.txt
	lock --python-version 3.12 --group django42 -o tests/schema/requirements/django42.txt
	lock --group django52 -o tests/schema/requirements/django52.txt
	lock --group django61 -o tests/schema/requirements/django61.txt
	lock --python-version 3.12 --group libraries --no-emit-package django -o tests/schema/requirements/libraries.txt

.PHONY: clean
clean: down ## Remove the lab, its images and the Python environments
	@unset CONTAINERS_CONF; podman images --quiet --filter reference='localhost/bulkhead-*' | sort -u | xargs --no-run-if-empty podman rmi --force
	rm -rf .venv .venv-forge .molecule .ansible
