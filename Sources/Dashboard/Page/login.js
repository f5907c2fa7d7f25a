// A login that survives a reload. The node derives its token from an HttpOnly cookie and a proof in local storage,
// neither of which grants access alone. The token stays in memory, and the key is not kept.

const PROOF = "hero.proof";
const TIMEOUT_MS = 20000;
const RETRY_PAUSES_MS = [250, 1000];

async function post(step, secret, proof) {
  const response = await fetchWithRetries(`/dashboard/${step}`, {
    method: "POST", signal: AbortSignal.timeout(TIMEOUT_MS),
    headers: {...(secret && {Authorization: `Bearer ${secret}`}), ...(proof && {"Hero-Proof": proof})},
  });
  if (!response.ok) throw new Error((await response.text()).trim());
  return response.json();
}

/** A browser cancels its requests whenever the network changes, which must not cost a login or a logout. */
async function fetchWithRetries(path, options) {
  for (const pause of RETRY_PAUSES_MS) {
    try {
      return await fetch(path, options);
    } catch {
      await new Promise(resolve => setTimeout(resolve, pause));
    }
  }
  return fetch(path, options);
}

function storedProof() {
  // A browser that blocks cookies also denies access to storage.
  try { return localStorage.getItem(PROOF); } catch { return null; }
}

/** Exchanges a key for a token. */
export async function startLogin(key) {
  const {token, proof} = await post("login", key);
  localStorage.setItem(PROOF, proof);
  return token;
}

/** Returns the token of this browser's login, or null. */
export async function resumeLogin() {
  const proof = storedProof();
  return proof && (await post("resume", null, proof)).token;
}

/** Ends the login in this browser, which needs no node, and then in the cluster. */
export async function endLogin(token) {
  const proof = storedProof();
  if (proof) localStorage.removeItem(PROOF);
  if (token) await post("logout", token, proof);
}

/** Calls `listener` when another tab logs in or out. */
export const watchLogin = listener =>
  addEventListener("storage", ({key}) => { if (key === PROOF || key === null) listener(); });
