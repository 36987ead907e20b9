import { Button, Paper, PasswordInput, Stack, Title } from "@mantine/core";
import { useDocumentTitle } from "@mantine/hooks";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";
import { SESSION_KEY } from "../api/queryClient";
import { Logo } from "../components/Logo";
import { ErrorAlert } from "../components/states";
import { signIn } from "./session";

export function SignInPage() {
  useDocumentTitle("Sign in · Weir");
  const queryClient = useQueryClient();
  const [token, setToken] = useState("");
  const mutation = useMutation({
    mutationFn: () => signIn(token.trim()),
    gcTime: 0,
    onSuccess: (session) => {
      // The cached data may be another user's.
      queryClient.removeQueries({ predicate: ({ queryKey }) => queryKey[0] !== SESSION_KEY[0] });
      queryClient.setQueryData(SESSION_KEY, session);
    },
  });
  return (
    <Paper withBorder p="xl">
      <form
        onSubmit={(event) => {
          event.preventDefault();
          mutation.mutate();
        }}
      >
        <Stack>
          <Logo />
          <Title order={1}>Sign in</Title>
          <PasswordInput
            label="Access token"
            description="A token from your administrator, or a JWT from your identity provider."
            autoComplete="current-password"
            autoFocus
            required
            withAsterisk={false}
            value={token}
            onChange={(event) => setToken(event.currentTarget.value)}
          />
          {mutation.isError && <ErrorAlert error={mutation.error} />}
          <Button type="submit" loading={mutation.isPending}>
            Sign in
          </Button>
        </Stack>
      </form>
    </Paper>
  );
}
