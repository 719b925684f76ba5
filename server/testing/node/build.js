// Puts the binary into the package: that in QUIPU_BINARY, or else a release build of this checkout.
"use strict";

const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");

if (process.env.QUIPU_BINARY) {
  fs.mkdirSync(path.join(__dirname, "bin"), { recursive: true });
  fs.copyFileSync(process.env.QUIPU_BINARY, path.join(__dirname, "bin", "quipu"));
} else {
  const flags = ["--locked", "--force", "--no-track", "--config", "profile.release.strip=true"];
  const places = ["--path", path.join(__dirname, "..", ".."), "--root", __dirname];
  execFileSync("cargo", ["install", ...flags, ...places], { stdio: ["ignore", process.stderr, process.stderr] });
}
