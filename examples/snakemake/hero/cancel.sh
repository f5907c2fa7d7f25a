#!/bin/sh
exec hero-supervisor job stop "$@"
