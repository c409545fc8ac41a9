import { useEffect, useErrorBoundary } from "preact/hooks";
import { api, ApiError, tenantSuspended } from "../api/client";
import { keepsDigits } from "../api/json";
import { namedTenant, signedIn, token, tokenState } from "../api/token";
import { ActionDialog } from "../ui/Action";
import { Loaded } from "../ui/Loaded";
import { Notice, Page } from "../ui/Page";
import { SwitchBanner } from "../views/system/SwitchBanner";
import { reloadAll } from "./clock";
import { Header } from "./Header";
import { Navigation } from "./Navigation";
import { useQuery } from "./query";
import { useRoute } from "./router";
import { allows, IdentityContext, type Identity } from "./session";
import { SignIn, SignInAsTenant } from "./SignIn";
import { useStore } from "./store";
import { Suspended } from "./Suspended";
import { views } from "./views";

const retryMs = 2000;

export function App() {
  const { value, tenant, rejection } = useStore(tokenState);
  // The key drops everything that was loaded with another token or tenant.
  return <Session key={JSON.stringify([value, tenant])} rejection={rejection} />;
}

function Session({ rejection }: { rejection?: string }) {
  const me = useQuery(() => api.get("/auth/me"), []);
  const status = me.error instanceof ApiError ? me.error.status : undefined;
  // The broker cannot check the token now, which says nothing about the token.
  useEffect(() => {
    const timer = status === 503 && !me.data ? setTimeout(reloadAll, retryMs) : undefined;
    return () => clearTimeout(timer);
  }, [status, me.error, me.data]);
  if (status === 401) return <SignIn problem={rejection} />;
  if (status === 403) return <SignIn problem={me.error?.message} />;
  if (status === 400 && namedTenant.get() !== null) return <SignInAsTenant problem={me.error?.message} />;
  if (me.error instanceof ApiError && me.error.code === "tenant_header_missing") return <SignInAsTenant />;
  if (!me.data) {
    return (
      <main class="centered">
        <Loaded query={me}>{() => null}</Loaded>
        {me.error && signedIn() && <button onClick={() => token.clear()}>Sign out</button>}
      </main>
    );
  }
  if (!allows(me.data, "read-only")) return <SignIn problem="The token needs the role read-only, read-write or admin." />;
  return <Frame identity={me.data} />;
}

function Frame({ identity }: { identity: Identity }) {
  const { view, params } = useRoute();
  const found = views.find(({ name }) => name === view);
  return (
    <IdentityContext.Provider value={identity}>
      <button class="skip-link" onClick={() => document.querySelector("main")?.focus()}>
        Skip to the content
      </button>
      <div class="frame">
        <Header identity={identity} />
        <Navigation identity={identity} current={found?.parent ?? view} />
        <main tabIndex={-1}>
          {allows(identity, "installation-admin") && <SwitchBanner />}
          {!keepsDigits && (
            <Notice tone="warn">This browser rounds very long numbers in payloads. Update it to see them exactly.</Notice>
          )}
          <Content key={JSON.stringify([view, found?.subject?.map((name) => params[name])])} view={found} identity={identity} />
        </main>
      </div>
      <ActionDialog />
    </IdentityContext.Provider>
  );
}

function Content({ view, identity }: { view?: (typeof views)[number]; identity: Identity }) {
  const [failure] = useErrorBoundary() as [unknown, unknown];
  const suspended = useStore(tenantSuspended) && !view?.access?.startsWith("installation");
  if (failure) {
    return (
      <Page title="This view failed">
        <Notice tone="bad">{failure instanceof Error ? failure.message : "Unknown error"}</Notice>
      </Page>
    );
  }
  if (!view) return <Page title="No such page">Choose a view from the navigation.</Page>;
  if (view.access && !allows(identity, view.access)) return <Page title="Not allowed">Your token does not allow this view.</Page>;
  // The view is only hidden, so that unsaved input outlasts a move to another cell.
  return (
    <>
      {suspended && <Suspended identity={identity} />}
      <div class={suspended ? "hidden-view" : undefined}>
        <view.component />
      </div>
    </>
  );
}
